package robustness

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/raft/v3/raftpb"
)

// loggedEntry is a committed entry, as read-logs.mjs prints it.
type loggedEntry struct {
	Index, Term uint64
	// Command is a name from CommandKind in packages/quorate/src/store/commands.ts, or empty for an entry of Raft itself.
	Command string
	Body    []byte
}

// logKeeper provides the persisted requests, which etcd's checker needs in order to replay the history. It collects Quorate's
// segments throughout a round, because members recycle them soon after a snapshot.
type logKeeper struct {
	cluster *e2e.EtcdProcessCluster
	folder  string
	copied  map[string]bool
	stop    func()
}

func keepLogs(t *testing.T, cluster *e2e.EtcdProcessCluster) *logKeeper {
	ctx, cancel := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	stop := func() {
		cancel()
		<-stopped
	}
	k := &logKeeper{cluster: cluster, folder: t.TempDir(), copied: map[string]bool{}, stop: stop}
	go func() {
		defer close(stopped)
		for ; ctx.Err() == nil; sleep(20, 20) {
			k.collect(false)
		}
	}()
	return k
}

// collect links each member's open segment, which keeps it if the directory is deleted, and copies the closed ones. It races
// with the members, so it ignores errors: if no member's copy has an entry, etcd's code reports the gap.
func (k *logKeeper) collect(isLast bool) {
	for _, member := range k.cluster.Procs {
		paths, _ := filepath.Glob(filepath.Join(member.Config().DataDirPath, "log", "*.segment"))
		for i, path := range paths {
			file, err := os.Open(path)
			if err != nil {
				continue
			}
			// The header identifies a segment across members and across recycled files.
			header := make([]byte, 512)
			file.ReadAt(header, 0)
			kept := filepath.Join(k.folder, fmt.Sprintf("%x", sha256.Sum256(header)))
			if i == len(paths)-1 && !isLast {
				os.Link(path, kept)
			} else if !k.copied[kept] {
				bytes, _ := io.ReadAll(file)
				os.Remove(kept)
				k.copied[kept] = os.WriteFile(kept, bytes, 0o600) == nil
			}
			file.Close()
		}
	}
}

// read returns the persisted requests, and how often a member's log skips entries because it received a snapshot.
func (k *logKeeper) read(t *testing.T, lg *zap.Logger) (requests []model.EtcdRequest, snapshots int) {
	k.stop()
	var directories []string
	if *logReader == "" {
		for _, member := range k.cluster.Procs {
			directories = append(directories, member.Config().DataDirPath)
		}
	} else {
		directories = k.convert(t)
	}
	requests, err := report.PersistedRequests(lg, directories)
	require.NoError(t, err)
	for _, directory := range directories {
		_, entries, err := report.ReadWAL(lg, directory)
		require.NoError(t, err)
		var last uint64
		for _, entry := range entries {
			if entry.GetIndex() != last+1 {
				snapshots++
			}
			last = entry.GetIndex()
		}
	}
	return requests, snapshots
}

// convert writes each of Quorate's logs as an etcd WAL, so that etcd's own code can merge and parse them.
func (k *logKeeper) convert(t *testing.T) (directories []string) {
	// The commit index reaches the disk with the next entry. This one changes no key.
	c := connect(k.cluster.Procs[0])
	defer c.Close()
	_, err := c.Grant(t.Context(), 3600)
	require.NoError(t, err)
	k.collect(true)

	reader := exec.Command(*logReader, k.folder)
	reader.Stderr = os.Stderr
	output, err := reader.Output()
	require.NoError(t, err)
	var logs [][]loggedEntry
	require.NoError(t, json.Unmarshal(output, &logs))
	// etcd would preallocate 64 MB for each log.
	wal.SegmentSizeBytes = 1 << 20
	for _, log := range logs {
		var entries []*raftpb.Entry
		for _, entry := range log {
			entries = append(entries, &raftpb.Entry{Index: &entry.Index, Term: &entry.Term, Data: asEtcdRequest(t, entry)})
		}
		directory := t.TempDir()
		file, err := wal.Create(zap.NewNop(), datadir.ToWALDir(directory), nil)
		require.NoError(t, err)
		require.NoError(t, file.Save(&raftpb.HardState{}, entries))
		require.NoError(t, file.Close())
		directories = append(directories, directory)
	}
	return directories
}

// asEtcdRequest translates a command. It returns nil for one that changes no key or lease.
func asEtcdRequest(t *testing.T, entry loggedEntry) []byte {
	var request pb.InternalRaftRequest
	switch entry.Command {
	case "put":
		request.Put = decode[pb.PutRequest](t, entry.Body)
	case "deleteRange":
		request.DeleteRange = decode[pb.DeleteRangeRequest](t, entry.Body)
	case "txn":
		request.Txn = decode[pb.TxnRequest](t, entry.Body)
	case "compact":
		request.Compaction = decode[pb.CompactionRequest](t, entry.Body)
	case "leaseGrant":
		request.LeaseGrant = decode[pb.LeaseGrantRequest](t, entry.Body)
	case "leaseRevoke":
		request.LeaseRevoke = decode[pb.LeaseRevokeRequest](t, entry.Body)
	case "", "attributes", "raiseFeatureVersion":
		return nil
	default:
		t.Fatalf("entry %d is a %s command, which asEtcdRequest does not translate: add it there", entry.Index, entry.Command)
	}
	data, err := proto.Marshal(&request)
	require.NoError(t, err)
	return data
}

func decode[T any](t *testing.T, body []byte) *T {
	message := new(T)
	require.NoError(t, proto.Unmarshal(body, any(message).(proto.Message)))
	return message
}
