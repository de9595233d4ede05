// Package robustness runs etcd's robustness checker against any program that takes etcd's flags. ../run.mjs starts it.
//
// A round starts three members, runs one of etcd's workloads with watches and compactions, and injects one fault. It passes if
// the members' hashes agree, and etcd's checks of linearizability, watches and serializable reads all succeed.
package robustness

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/coreos/go-semver/semver"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"go.etcd.io/etcd/pkg/v3/proxy"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
)

var (
	logReader = flag.String("log-reader", "", "a program that prints the entries of Quorate's segments; empty for etcd")
	basePort  = flag.Int("base-port", e2e.EtcdProcessBasePort, "the first of 15 free ports")
	results   = flag.String("results", os.TempDir(), "where the histories and logs of failed rounds are kept")
)

type workload struct {
	name    string
	traffic traffic.Traffic
	load    traffic.KeyValue
}

var workloads = []workload{
	{"Put", traffic.EtcdPut, traffic.KeyValueHigh},
	{"Leases", traffic.EtcdPutDeleteLease, traffic.KeyValueMedium},
	{"Kubernetes", traffic.Kubernetes, traffic.KeyValueHigh},
	{"CreateDelete", traffic.KubernetesCreateDelete, traffic.KeyValueMedium},
}

// history is what the clients saw in one round, and what the members logged.
type history struct {
	config    validate.Config
	reports   []report.ClientReport
	persisted []model.EtcdRequest
	snapshots int
}

func (h history) validate(lg *zap.Logger) validate.RobustnessResult {
	return validate.ValidateAndReturnVisualize(lg, h.config, h.reports, h.persisted, time.Minute)
}

func TestMain(m *testing.M) {
	// With etcd's 200 ms, a busy machine leaves so many outcomes unknown that the linearizability check runs out of time.
	traffic.RequestTimeout = 700 * time.Millisecond
	e2e.InitFlags()
	// The framework would start the server nine times in each round to ask for its version.
	version, err := e2e.GetVersionFromBinary(e2e.BinPath.Etcd)
	e2e.GetVersionFromBinary = func(string) (*semver.Version, error) { return version, err }
	os.Exit(m.Run())
}

func TestRounds(t *testing.T) {
	for _, f := range faults {
		for _, w := range workloads {
			t.Run(f.Name()+"/"+w.name, func(t *testing.T) {
				lg := zaptest.NewLogger(t)
				h := record(t, lg, w, f)
				result := h.validate(lg)
				summarize(t, h)
				// A check that was skipped has no error, so only an explicit success counts.
				for _, each := range []validate.Result{result.Linearization.Result, result.Watch, result.Serializable} {
					require.Equal(t, validate.Success, each.Status, result.Error())
				}
			})
		}
	}
}

// record starts three members, and injects the fault while the workload runs.
func record(t *testing.T, lg *zap.Logger, w workload, f failpoint.Failpoint) (h history) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	config := e2e.NewConfig(
		e2e.WithBasePort(*basePort),
		// A short log makes a lagging member need a snapshot.
		e2e.WithSnapshotCount(50), e2e.WithSnapshotCatchUpEntries(100),
		// The network faults need the proxies, which the framework provides only with TLS.
		e2e.WithIsPeerTLS(true), e2e.WithPeerProxy(true),
		e2e.WithWatchProcessNotifyInterval(100*time.Millisecond),
	)
	config.Logger = lg
	// The heartbeat interval and the election timeout, in milliseconds.
	timing := [][2]uint{{29, 271}, {101, 521}, {100, 1000}}[rand.IntN(3)]
	config.ServerConfig.TickMs, config.ServerConfig.ElectionMs = timing[0], timing[1]
	cluster, err := e2e.NewEtcdProcessCluster(ctx, t, e2e.WithConfig(config))
	require.NoError(t, err)
	for _, member := range cluster.Procs {
		go drain(member.PeerProxy())
	}
	logs := keepLogs(t, cluster)
	t.Cleanup(func() { finish(t, lg, cluster, h) })

	began, ids := time.Now(), identity.NewIDProvider()
	clients, watchers := client.NewSet(ids, began), client.NewSet(ids, began)
	defer clients.Close()
	defer watchers.Close()
	lastRevision, watched := make(chan int64, 1), make(chan error, 1)
	defer close(lastRevision)
	go func() {
		watched <- client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg: lg, Endpoints: cluster.EndpointsGRPC(), MaxRevisionChan: lastRevision, ClientSet: watchers,
		})
	}()
	injected := make(chan report.FailpointInjection, 1)
	go func() {
		defer close(injected)
		sleep(2500, 3000)
		if done, err := failpoint.Inject(ctx, t, lg, cluster, f, began, ids); assert.NoError(t, err) {
			sleep(1500, 2000)
			injected <- done.FailpointInjection
		}
	}()

	// etcd asks for 100 requests per second before the fault, which a shared machine may not reach.
	w.load.MinimalQPS = 20
	profile := traffic.Profile{KeyValue: &w.load, Watch: &traffic.WatchDefault, Compaction: &traffic.CompactionDefault}
	h.reports = traffic.SimulateTraffic(ctx, t, lg, cluster, profile, w.traffic, injected, clients)
	lastRevision <- report.OperationsMaxRevision(h.reports)
	select {
	case err := <-watched:
		assert.NoError(t, err)
	case <-ctx.Done():
		t.Fatal("a member's watch never reached the last revision")
	}
	assert.NoError(t, client.CheckEndOfTestHashKV(ctx, cluster))
	h.reports = slices.Concat(h.reports, watchers.Reports())
	h.config.ExpectRevisionUnique = w.traffic.ExpectUniqueRevision()
	h.persisted, h.snapshots = logs.read(t, lg)
	return h
}

// drain reads a proxy's errors. After 16 unread ones, such as dials to a killed member, it would never forward a connection again.
func drain(p proxy.Server) {
	for {
		select {
		case <-p.Error():
		case <-p.Done():
			return
		}
	}
}

// finish kills the members. After a failure, it keeps their output and data, and the history in etcd's report format.
func finish(t *testing.T, lg *zap.Logger, cluster *e2e.EtcdProcessCluster, h history) {
	output := map[string][]string{}
	for _, member := range cluster.Procs {
		if member.IsRunning() {
			output[member.Config().Name] = member.Logs().Lines()
		}
		member.Kill()
	}
	cluster.ConcurrentStop()
	if !t.Failed() {
		return
	}
	folder := filepath.Join(*results, t.Name(), time.Now().Format("150405"))
	kept, _ := report.NewTestReport(lg, folder, nil, nil)
	kept.SetClientReports(h.reports)
	assert.NoError(t, kept.SaveEtcdData())
	assert.NoError(t, os.MkdirAll(folder, 0o700))
	// etcd's report would copy the directories, but fails on the socket with which Quorate locks them.
	for name, directory := range report.ServerDataPaths(cluster) {
		os.Rename(directory, filepath.Join(folder, "server-"+name))
	}
	text, _ := json.MarshalIndent(output, "", " ")
	assert.NoError(t, os.WriteFile(filepath.Join(folder, "output.json"), text, 0o600))
}

// summarize prints how much a round checked, as a line of JSON for ../run.mjs.
func summarize(t *testing.T, h history) {
	var operations, events int
	for _, r := range h.reports {
		operations += len(r.KeyValue)
		events += r.WatchEventCount()
	}
	line, err := json.Marshal(map[string]int{"operations": operations, "events": events, "snapshots": h.snapshots})
	require.NoError(t, err)
	fmt.Printf("COUNTS %s\n", line)
}

// sleep waits for a random time, which varies the moments at which faults strike.
func sleep(minMs, maxMs int) {
	time.Sleep(time.Duration(minMs+rand.IntN(maxMs-minMs+1)) * time.Millisecond)
}
