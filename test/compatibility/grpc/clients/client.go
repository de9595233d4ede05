// Tests etcd's Go client, and prints a line for each check that passes. Argument: the port of a store.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const mebibyte = 1024 * 1024

func main() {
	client, err := clientv3.New(clientv3.Config{
		Endpoints:          []string{"127.0.0.1:" + os.Args[1]},
		DialTimeout:        10 * time.Second,
		MaxCallRecvMsgSize: 200 * mebibyte,
	})
	check("connect", err)
	defer client.Close()
	try(client)
}

func check(what string, err error) {
	if err == nil {
		return
	}
	fmt.Printf("%s: %v\n", what, err)
	os.Exit(1)
}

func try(client *clientv3.Client) {
	ctx, end := context.WithTimeout(context.Background(), 60*time.Second)
	defer end()

	put, err := client.Put(ctx, "one", "1")
	check("put", err)
	got, err := client.Get(ctx, "one")
	check("get", err)
	if string(got.Kvs[0].Value) != "1" {
		check("get", fmt.Errorf("the value is %s", got.Kvs[0].Value))
	}
	fmt.Println("unary")

	watching := client.Watch(ctx, "one", clientv3.WithRev(put.Header.Revision))
	for place := 2; place <= 100; place++ {
		_, err = client.Put(ctx, "one", strconv.Itoa(place))
		check("put", err)
	}
	for next := 1; next <= 100; {
		for _, event := range (<-watching).Events {
			if string(event.Kv.Value) != strconv.Itoa(next) {
				check("watch", fmt.Errorf("%s comes in the place of %d", event.Kv.Value, next))
			}
			next++
		}
	}
	fmt.Println("stream")

	var cancelled sync.WaitGroup
	for place := 0; place < 2000; place++ {
		cancelled.Add(1)
		go func() {
			defer cancelled.Done()
			call, cancel := context.WithCancel(ctx)
			time.AfterFunc(time.Millisecond, cancel)
			client.Get(call, "", clientv3.WithPrefix())
		}()
	}
	cancelled.Wait()
	_, err = client.Get(ctx, "one")
	check("after 2000 cancelled calls", err)
	fmt.Println("cancellation")

	lease, err := client.Grant(ctx, 60)
	check("grant", err)
	_, err = client.Put(ctx, "held", "", clientv3.WithLease(lease.ID))
	check("put", err)
	late, endLate := context.WithTimeout(ctx, time.Nanosecond)
	_, err = client.Get(late, "one")
	endLate()
	if !errors.Is(err, context.DeadlineExceeded) && status.Code(err) != codes.DeadlineExceeded {
		check("deadline", fmt.Errorf("a call that is too late ends with %v", err))
	}
	fmt.Println("deadline")

	value := strings.Repeat("v", mebibyte)
	for place := 0; place < 100; place++ {
		_, err = client.Put(ctx, fmt.Sprintf("large/%d", place), value)
		check("put", err)
	}
	all, err := client.Get(ctx, "large/", clientv3.WithPrefix())
	check("a large answer", err)
	bytes := 0
	for _, each := range all.Kvs {
		bytes += len(each.Value)
	}
	if bytes != 100*mebibyte {
		check("a large answer", fmt.Errorf("it has %d bytes", bytes))
	}
	_, err = client.Delete(ctx, "large/", clientv3.WithPrefix())
	check("delete", err)
	fmt.Println("large answer")
}
