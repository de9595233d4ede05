// One of three Dragonboat hosts with many groups. Every write is synced.
//
//	go-groups INDEX DIRECTORY ADDRESS,ADDRESS,ADDRESS GROUPS SHARDS
//
// For each line "IN_FLIGHT BYTES MS" on standard input, it runs its share of the callers on the groups that it leads, and prints
// the result as JSON. The process exits when its input closes.
package main

import (
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v3"
	"github.com/lni/dragonboat/v3/client"
	"github.com/lni/dragonboat/v3/config"
	"github.com/lni/dragonboat/v3/logger"
	"github.com/lni/dragonboat/v3/statemachine"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// counter is a concurrent state machine, which receives its entries in batches. It takes no snapshots.
type counter struct{ count int }

func (c *counter) Update(entries []statemachine.Entry) ([]statemachine.Entry, error) {
	c.count += len(entries)
	return entries, nil
}
func (c *counter) Lookup(any) (any, error)       { return nil, nil }
func (c *counter) PrepareSnapshot() (any, error) { return nil, nil }
func (c *counter) Close() error                  { return nil }
func (c *counter) SaveSnapshot(any, io.Writer, statemachine.ISnapshotFileCollection, <-chan struct{}) error {
	return nil
}
func (c *counter) RecoverFromSnapshot(io.Reader, []statemachine.SnapshotFile, <-chan struct{}) error {
	return nil
}

// commit uses pooled requests, which are cheaper than a context for each SyncPropose.
func commit(host *dragonboat.NodeHost, session *client.Session, command []byte) bool {
	request, err := host.Propose(session, command, 5*time.Second)
	if err != nil {
		return false
	}
	defer request.Release()
	result := <-request.AppliedC()
	return result.Completed()
}

func main() {
	for _, name := range []string{"dragonboat", "config", "raft", "raftpb", "rsm", "transport", "logdb", "pebblekv"} {
		logger.GetLogger(name).SetLevel(logger.CRITICAL)
	}
	number := func(at int) uint64 { return must(strconv.ParseUint(os.Args[at], 10, 64)) }
	id, addresses, groups, shards := number(1)+1, strings.Split(os.Args[3], ","), number(4), number(5)
	// Each shard has a log and a sync of its own, so the best number depends on the cores and the disk.
	expert := config.GetDefaultExpertConfig()
	expert.LogDB.Shards, expert.Engine.ExecShards, expert.Engine.CommitShards, expert.Engine.ApplyShards = shards, shards, shards, shards
	members := map[uint64]string{1: addresses[0], 2: addresses[1], 3: addresses[2]}
	// On two cores, the heartbeats of 4,000 groups at intervals of 100 ms keep some of them from having a leader.
	interval := uint64(100)
	if groups > 1000 {
		interval = uint64(groups) / 10
	}
	host := must(dragonboat.NewNodeHost(config.NodeHostConfig{NodeHostDir: os.Args[2], RTTMillisecond: interval, RaftAddress: members[id], Expert: expert}))
	create := func(uint64, uint64) statemachine.IConcurrentStateMachine { return &counter{} }
	for group := range groups {
		settings := config.Config{NodeID: id, ClusterID: group + 1, ElectionRTT: 10, HeartbeatRTT: 1, CheckQuorum: true}
		must(0, host.StartConcurrentCluster(members, false, create, settings))
	}
	for {
		var inFlight, bytes, ms int
		if _, err := fmt.Scan(&inFlight, &bytes, &ms); err != nil {
			return
		}
		var led []*client.Session
		for group := range groups {
			if leader, isKnown, _ := host.GetLeaderID(group + 1); isKnown && leader == id {
				led = append(led, host.GetNoOPSession(group+1))
			}
		}
		var commits atomic.Int64
		var callers sync.WaitGroup
		end := time.Now().Add(time.Duration(ms) * time.Millisecond)
		for range inFlight * len(led) / int(groups) {
			callers.Add(1)
			go func() {
				defer callers.Done()
				for command := make([]byte, bytes); time.Now().Before(end); {
					if commit(host, led[rand.IntN(len(led))], command) {
						commits.Add(1)
					} else {
						time.Sleep(time.Millisecond)
					}
				}
			}()
		}
		callers.Wait()
		fmt.Printf("{\"commits\":%d,\"leaders\":%d}\n", commits.Load(), len(led))
	}
}
