package robustness

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"go.uber.org/zap"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
)

// faults lists etcd's failpoints that need no instrumented binary, followed by ours.
var faults = []failpoint.Failpoint{
	failpoint.KillFailpoint,
	failpoint.MemberReplace,
	failpoint.BlackholePeerNetwork,
	failpoint.DelayPeerNetwork,
	failpoint.DropPeerNetwork,
	fault{"KillLeader", []step{killLeader}},
	fault{"KillAll", []step{killAll}},
	fault{"PauseLeader", []step{pauseLeader}},
	fault{"DownUntilSnapshot", []step{downUntilSnapshot}},
	fault{"PausedUntilSnapshot", []step{pausedUntilSnapshot}},
	fault{"Mixed", []step{killLeader, killAll, pauseLeader, pauseLeader, downUntilSnapshot, pausedUntilSnapshot, moveLeader}},
}

// A step is one part of a fault. The first of its members is the leader.
type step func(ctx context.Context, members []e2e.EtcdProcess) error

func killLeader(ctx context.Context, members []e2e.EtcdProcess) error {
	return whileKilled(ctx, members[:1], func() { sleep(0, 1500) })
}

func killAll(ctx context.Context, members []e2e.EtcdProcess) error {
	return whileKilled(ctx, members, func() {})
}

func pauseLeader(_ context.Context, members []e2e.EtcdProcess) error {
	return whilePaused(members[0], func() { sleep(1500, 2500) })
}

func downUntilSnapshot(ctx context.Context, members []e2e.EtcdProcess) error {
	return whileKilled(ctx, members[1:2], func() { awaitEntries(ctx, members[0], 200) })
}

func pausedUntilSnapshot(ctx context.Context, members []e2e.EtcdProcess) error {
	return whilePaused(members[1], func() { awaitEntries(ctx, members[0], 400) })
}

func moveLeader(ctx context.Context, members []e2e.EtcdProcess) error {
	target, err := status(ctx, members[1])
	if err != nil {
		return err
	}
	c := connect(members[0])
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	// The leader may just have changed, so a refusal does not fail the round.
	c.MoveLeader(ctx, target.Header.MemberId)
	return nil
}

func whileKilled(ctx context.Context, members []e2e.EtcdProcess, wait func()) (err error) {
	for _, member := range members {
		err = errors.Join(err, member.Kill())
	}
	for _, member := range members {
		err = errors.Join(err, member.Wait(ctx))
	}
	wait()
	// A member is ready only once it has a quorum, so all start at once.
	started := make(chan error)
	for _, member := range members {
		go func() { started <- member.Start(ctx) }()
	}
	for range members {
		err = errors.Join(err, <-started)
	}
	return err
}

func whilePaused(member e2e.EtcdProcess, wait func()) error {
	if err := member.Pause(); err != nil {
		return err
	}
	wait()
	return member.Resume()
}

// awaitEntries returns when the member's log has grown by count entries, or after ten seconds.
func awaitEntries(ctx context.Context, member e2e.EtcdProcess, count uint64) {
	var goal uint64
	for limit := time.Now().Add(10 * time.Second); time.Now().Before(limit); sleep(200, 200) {
		if now, err := status(ctx, member); err == nil && goal == 0 {
			goal = now.RaftIndex + count
		} else if err == nil && now.RaftIndex >= goal {
			return
		}
	}
}

// leaderFirst waits for a leader, and returns it followed by the other two members in random order.
func leaderFirst(ctx context.Context, members []e2e.EtcdProcess) ([]e2e.EtcdProcess, error) {
	for ; ctx.Err() == nil; sleep(50, 50) {
		for i, member := range members {
			if now, err := status(ctx, member); err == nil && now.Leader == now.Header.MemberId {
				side := 1 + rand.IntN(2)
				return []e2e.EtcdProcess{member, members[(i+side)%3], members[(i+2*side)%3]}, nil
			}
		}
	}
	return nil, errors.New("no member leads")
}

func status(ctx context.Context, member e2e.EtcdProcess) (*clientv3.StatusResponse, error) {
	c := connect(member)
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return c.Status(ctx, member.EndpointsGRPC()[0])
}

func connect(member e2e.EtcdProcess) *clientv3.Client {
	c, err := clientv3.New(clientv3.Config{Endpoints: member.EndpointsGRPC(), Logger: zap.NewNop()})
	if err != nil {
		panic(err)
	}
	return c
}

// A fault runs up to four of its steps, in random order.
type fault struct {
	name  string
	steps []step
}

func (f fault) Name() string { return f.name }

func (fault) Available(e2e.EtcdProcessClusterConfig, e2e.EtcdProcess, traffic.Profile) bool {
	return true
}

func (f fault) Inject(ctx context.Context, _ *testing.T, _ *zap.Logger, cluster *e2e.EtcdProcessCluster, _ time.Time, _ identity.Provider) ([]report.ClientReport, error) {
	for _, i := range rand.Perm(len(f.steps))[:min(4, len(f.steps))] {
		members, err := leaderFirst(ctx, cluster.Procs)
		if err == nil {
			err = f.steps[i](ctx, members)
		}
		if err != nil {
			return nil, err
		}
		sleep(0, 700)
	}
	return nil, nil
}
