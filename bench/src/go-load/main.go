// Puts through etcd's client for Go, with all members as endpoints, until standard input ends or ten minutes have passed.
// Prints how many calls succeeded and how many failed, and on standard error why they failed.
//
//	go-load ENDPOINTS CALLERS
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const callLimit = 5 * time.Second

func main() {
	callers, err := strconv.Atoi(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Args[1], ","), Logger: zap.NewNop()})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	running, stop := context.WithTimeout(context.Background(), 10*time.Minute)
	go func() {
		io.Copy(io.Discard, os.Stdin)
		stop()
	}()

	var succeeded, failed atomic.Int64
	var reasons sync.Map
	var all sync.WaitGroup
	for caller := range callers {
		all.Add(1)
		go func() {
			defer all.Done()
			for running.Err() == nil {
				call, cancel := context.WithTimeout(context.Background(), callLimit)
				_, err := client.Put(call, fmt.Sprint("load/", caller), "value")
				cancel()
				if err == nil {
					succeeded.Add(1)
					continue
				}
				failed.Add(1)
				if _, told := reasons.LoadOrStore(err.Error(), true); !told {
					fmt.Fprintln(os.Stderr, err)
				}
			}
		}()
	}
	all.Wait()
	fmt.Println(succeeded.Load(), failed.Load())
}
