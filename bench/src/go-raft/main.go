// One member of a three-process cluster on hashicorp/raft or Dragonboat. Every write is synced.
//
//	go-raft hashicorp|dragonboat counter|wallets INDEX DIRECTORY LISTEN_ADDRESS ADDRESS,ADDRESS,ADDRESS ACCOUNTS
//
// For each line "IN_FLIGHT BYTES WARM_UP_MS MEASURE_MS PER_SECOND" on standard input, the leader runs that load and prints its
// commits per second. If PER_SECOND is not 0, it keeps that rate instead, and prints percentiles of the latency. Other members
// print 0. The process exits when its input closes.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/lni/dragonboat/v3"
	"github.com/lni/dragonboat/v3/config"
	"github.com/lni/dragonboat/v3/logger"
	"github.com/lni/dragonboat/v3/statemachine"
)

type member struct {
	isLeader func() bool
	// propose returns once the command is committed and applied.
	propose func(command []byte) error
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

type workload interface {
	newCommand(bytes int) []byte
	apply(command []byte) uint64
}

type counter struct{ count uint64 }

func (c *counter) newCommand(bytes int) []byte { return make([]byte, bytes) }
func (c *counter) apply([]byte) uint64         { c.count++; return 0 }

var accounts = must(strconv.Atoi(os.Args[7]))

type account struct{ balance, updatedAt int64 }

type transfer struct {
	From   string `json:"from"`
	To     string `json:"to"`
	Amount int64  `json:"amount"`
	At     int64  `json:"at"`
}

// wallets is the service of embedded/wallets.ts.
type wallets struct {
	accounts map[string]*account
	journal  []transfer
}

func accountName(index int) string { return "account-" + strconv.Itoa(index) }

func newWallets() *wallets {
	w := &wallets{accounts: map[string]*account{}}
	for index := range accounts {
		w.accounts[accountName(index)] = &account{balance: 1e9}
	}
	return w
}

func (w *wallets) newCommand(int) []byte {
	return must(json.Marshal(transfer{accountName(rand.IntN(accounts)), accountName(rand.IntN(accounts)), 5, time.Now().UnixMilli()}))
}

func (w *wallets) apply(command []byte) uint64 {
	var request transfer
	check(json.Unmarshal(command, &request))
	from, to := w.accounts[request.From], w.accounts[request.To]
	from.balance -= request.Amount
	to.balance += request.Amount
	from.updatedAt, to.updatedAt = request.At, request.At
	w.journal = append(w.journal, request)
	return uint64(from.balance)
}

// machine implements the state machines of both libraries. No member restarts, so its snapshots are empty.
type machine struct{ workload }

func (m machine) Apply(entry *raft.Log) any            { return m.apply(entry.Data) }
func (m machine) Snapshot() (raft.FSMSnapshot, error)  { return m, nil }
func (m machine) Restore(io.ReadCloser) error          { return nil }
func (m machine) Persist(sink raft.SnapshotSink) error { return sink.Close() }
func (m machine) Release()                             {}

func (m machine) ApplyBatch(entries []*raft.Log) []any {
	results := make([]any, len(entries))
	for index, entry := range entries {
		if entry.Type == raft.LogCommand {
			results[index] = m.Apply(entry)
		}
	}
	return results
}

func (m machine) Update(command []byte) (statemachine.Result, error) {
	return statemachine.Result{Value: m.apply(command)}, nil
}
func (m machine) Lookup(any) (any, error) { return nil, nil }
func (m machine) SaveSnapshot(io.Writer, statemachine.ISnapshotFileCollection, <-chan struct{}) error {
	return nil
}
func (m machine) RecoverFromSnapshot(io.Reader, []statemachine.SnapshotFile, <-chan struct{}) error {
	return nil
}
func (m machine) Close() error { return nil }

// openHashicorp uses the library's fastest log store, a cache of recent entries, and its largest batches.
func openHashicorp(state machine, index int, directory, listen string, addresses []string) member {
	settings := raft.DefaultConfig()
	settings.LocalID, settings.LogOutput = raft.ServerID(addresses[index]), io.Discard
	settings.MaxAppendEntries, settings.BatchApplyCh = 1024, true
	store := must(wal.Open(directory))
	snapshots := must(raft.NewFileSnapshotStore(directory, 1, io.Discard))
	advertised := must(net.ResolveTCPAddr("tcp", addresses[index]))
	transport := must(raft.NewTCPTransport(listen, advertised, 3, 10*time.Second, io.Discard))
	var servers []raft.Server
	for _, address := range addresses {
		servers = append(servers, raft.Server{ID: raft.ServerID(address), Address: raft.ServerAddress(address)})
	}
	check(raft.BootstrapCluster(settings, store, store, snapshots, transport, raft.Configuration{Servers: servers}))
	node := must(raft.NewRaft(settings, state, must(raft.NewLogCache(8192, store)), store, snapshots, transport))
	return member{
		isLeader: func() bool { return node.State() == raft.Leader },
		propose:  func(command []byte) error { return node.Apply(command, 0).Error() },
	}
}

// openDragonboat uses the default log store, takes no snapshots, and proposes without a session, as the others do.
func openDragonboat(state machine, index int, directory, listen string, addresses []string) member {
	for _, name := range []string{"dragonboat", "config", "raft", "raftpb", "rsm", "transport", "logdb"} {
		logger.GetLogger(name).SetLevel(logger.ERROR)
	}
	const group = 1
	id := uint64(index + 1)
	host := must(dragonboat.NewNodeHost(config.NodeHostConfig{NodeHostDir: directory, RTTMillisecond: 100, RaftAddress: addresses[index], ListenAddress: listen}))
	members := map[uint64]string{1: addresses[0], 2: addresses[1], 3: addresses[2]}
	settings := config.Config{NodeID: id, ClusterID: group, ElectionRTT: 10, HeartbeatRTT: 1, CheckQuorum: true}
	check(host.StartCluster(members, false, func(uint64, uint64) statemachine.IStateMachine { return state }, settings))
	session := host.GetNoOPSession(group)
	return member{
		isLeader: func() bool {
			leader, isKnown, _ := host.GetLeaderID(group)
			return isKnown && leader == id
		},
		propose: func(command []byte) error {
			limit, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			_, err := host.SyncPropose(limit, session, command)
			for errors.Is(err, dragonboat.ErrSystemBusy) {
				time.Sleep(time.Millisecond)
				_, err = host.SyncPropose(limit, session, command)
			}
			return err
		},
	}
}

func commitsPerSecond(leader member, load workload, inFlight, bytes int, warmUp, measure time.Duration) float64 {
	var commits atomic.Int64
	var isOver atomic.Bool
	var callers sync.WaitGroup
	for range inFlight {
		callers.Add(1)
		go func() {
			defer callers.Done()
			for !isOver.Load() {
				check(leader.propose(load.newCommand(bytes)))
				commits.Add(1)
			}
		}()
	}
	time.Sleep(warmUp)
	before, start := commits.Load(), time.Now()
	time.Sleep(measure)
	rate := float64(commits.Load()-before) / time.Since(start).Seconds()
	isOver.Store(true)
	callers.Wait()
	return rate
}

// percentilesAt times each command from when it was due, and returns p50, p90, p99 and p99.9 in milliseconds.
func percentilesAt(leader member, load workload, perSecond int, measure time.Duration) []float64 {
	latencies := make([]float64, int(measure.Seconds())*perSecond)
	var calls sync.WaitGroup
	start := time.Now()
	for index := range latencies {
		due := start.Add(time.Duration(index) * time.Second / time.Duration(perSecond))
		time.Sleep(time.Until(due))
		calls.Add(1)
		go func() {
			defer calls.Done()
			check(leader.propose(load.newCommand(0)))
			latencies[index] = time.Since(due).Seconds() * 1000
		}()
	}
	calls.Wait()
	slices.Sort(latencies)
	at := func(perMille int) float64 { return latencies[len(latencies)*perMille/1000] }
	return []float64{at(500), at(900), at(990), at(999)}
}

func main() {
	open := map[string]func(machine, int, string, string, []string) member{"hashicorp": openHashicorp, "dragonboat": openDragonboat}[os.Args[1]]
	state := machine{&counter{}}
	if os.Args[2] == "wallets" {
		state = machine{newWallets()}
	}
	check(os.MkdirAll(os.Args[4], 0o700))
	self := open(state, must(strconv.Atoi(os.Args[3])), os.Args[4], os.Args[5], strings.Split(os.Args[6], ","))
	for {
		var inFlight, bytes, perSecond int
		var warmUpMs, measureMs time.Duration
		if _, err := fmt.Scan(&inFlight, &bytes, &warmUpMs, &measureMs, &perSecond); err != nil {
			return
		}
		switch {
		case !self.isLeader():
			fmt.Println(0)
		case perSecond > 0:
			fmt.Println(string(must(json.Marshal(percentilesAt(self, state, perSecond, measureMs*time.Millisecond)))))
		default:
			fmt.Println(commitsPerSecond(self, state, inFlight, bytes, warmUpMs*time.Millisecond, measureMs*time.Millisecond))
		}
	}
}
