// Uses a cluster over TLS through etcd's Go client. Prints what it reads, or prints the error and exits with 1.
//
//	go-client ENDPOINTS CA CERTIFICATE KEY NAME
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const limit = 30 * time.Second

func main() {
	if err := use(os.Args[1], transport.TLSInfo{TrustedCAFile: os.Args[2], CertFile: os.Args[3], KeyFile: os.Args[4]}, os.Args[5]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// An empty certificate and key: none is shown.
func use(endpoints string, files transport.TLSInfo, name string) error {
	tls, err := files.ClientConfig()
	if err != nil {
		return err
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(endpoints, ","), TLS: tls, DialTimeout: limit})
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()

	lease, err := client.Grant(ctx, 60)
	if err != nil {
		return err
	}
	put, err := client.Put(ctx, name, "one", clientv3.WithLease(lease.ID))
	if err != nil {
		return err
	}
	for answer := range client.Watch(ctx, name, clientv3.WithRev(put.Header.Revision)) {
		if err := answer.Err(); err != nil {
			return err
		}
		if len(answer.Events) > 0 {
			fmt.Println("watched", string(answer.Events[0].Kv.Value))
			break
		}
	}
	// Each member, at the URL that the cluster tells its clients.
	if err := client.Sync(ctx); err != nil {
		return err
	}
	for _, endpoint := range client.Endpoints() {
		if _, err := client.Status(ctx, endpoint); err != nil {
			return fmt.Errorf("%s: %w", endpoint, err)
		}
	}
	fmt.Println("asked", len(client.Endpoints()))
	got, err := client.Get(ctx, name)
	if err != nil {
		return err
	}
	fmt.Println("read", string(got.Kvs[0].Value))
	return nil
}
