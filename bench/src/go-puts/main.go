// Writes distinct 32-byte keys through etcd's Go client, with one connection per caller up to CONNECTIONS, and every member as an
// endpoint. Each request writes KEYS_PER_REQUEST keys; more than one are sent as a transaction. Stops after REQUESTS requests or
// SECONDS seconds, and prints the number of requests, the elapsed seconds and some percentiles of the latency as JSON. If
// PER_SECOND is not 0, the callers together start that many requests per second, at equal intervals.
//
//	go-puts ENDPOINTS CONNECTIONS CALLERS REQUESTS SECONDS VALUE_BYTES KEYS_PER_REQUEST PER_SECOND
package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const callLimit = 30 * time.Second

func argument(index int) int {
	value, err := strconv.Atoi(os.Args[index])
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func random(length int) []byte {
	bytes := make([]byte, length)
	rand.Read(bytes)
	return bytes
}

func write(client *clientv3.Client, keys int, value string) error {
	call, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	if keys == 1 {
		_, err := client.Put(call, hex.EncodeToString(random(16)), value)
		return err
	}
	puts := make([]clientv3.Op, keys)
	for index := range puts {
		puts[index] = clientv3.OpPut(hex.EncodeToString(random(16)), value)
	}
	_, err := client.Txn(call).Then(puts...).Commit()
	return err
}

func main() {
	connections, callers, requests, seconds, keys := argument(2), argument(3), argument(4), argument(5), argument(7)
	var interval time.Duration
	if perSecond := argument(8); perSecond > 0 {
		interval = time.Second / time.Duration(perSecond)
	}
	value := string(random(argument(6)))
	clients := make([]*clientv3.Client, connections)
	for index := range clients {
		client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Args[1], ","), Logger: zap.NewNop()})
		if err != nil {
			log.Fatal(err)
		}
		defer client.Close()
		clients[index] = client
	}

	var started atomic.Int64
	var all sync.WaitGroup
	byCaller := make([][]time.Duration, callers)
	begun := time.Now()
	for caller := range callers {
		all.Add(1)
		go func() {
			defer all.Done()
			for time.Since(begun) < time.Duration(seconds)*time.Second {
				number := started.Add(1)
				if number > int64(requests) {
					return
				}
				time.Sleep(time.Duration(number-1)*interval - time.Since(begun))
				sent := time.Now()
				if err := write(clients[caller%connections], keys, value); err != nil {
					log.Fatal(err)
				}
				byCaller[caller] = append(byCaller[caller], time.Since(sent))
			}
		}()
	}
	all.Wait()
	elapsed := time.Since(begun)
	latencies := slices.Concat(byCaller...)
	slices.Sort(latencies)
	ms := func(perMille int) float64 { return latencies[len(latencies)*perMille/1000].Seconds() * 1000 }
	fmt.Printf(`{"requests":%d,"seconds":%f,"percentilesMs":[%f,%f,%f,%f]}`+"\n",
		len(latencies), elapsed.Seconds(), ms(500), ms(900), ms(990), ms(999))
}
