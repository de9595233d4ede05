package robustness

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.etcd.io/etcd/tests/v3/robustness/model"
)

// TestForgeries shows that the checker can fail on Quorate's histories. It changes one detail of a valid history at a time, and
// expects the responsible check to reject it.
func TestForgeries(t *testing.T) {
	h := record(t, zaptest.NewLogger(t), workloads[0], failpoint.KillFailpoint)
	require.NoError(t, h.validate(zap.NewNop()).Error())
	expectRejection := func(name, message string, undo func()) {
		defer undo()
		t.Run(name, func(t *testing.T) {
			require.ErrorContains(t, h.validate(zap.NewNop()).Error(), message)
		})
	}

	expectRejection("CurrentRead", "linearization: Failure", set(&someRead(t, h, false).Value.Value, "forged"))
	expectRejection("HistoricalRead", "serializable: Failure", set(&someRead(t, h, true).Value.Value, "forged"))

	event, response := someEvent(t, h)
	expectRejection("LostEvent", "broke Reliable", set(&response.Events, nil))
	expectRejection("RepeatedEvent", "broke Unique", set(&response.Events, slices.Concat(response.Events, response.Events)))
	expectRejection("PreviousValue", "prevValue", set(&event.PrevValue.Version, -1))
	early := model.WatchResponse{IsProgressNotify: true, Revision: event.Revision + 1000}
	expectRejection("EarlyProgress", "broke Bookmarkable", set(response, early))
	expectRejection("LoggedValue", "watch: Failure", set(&loggedPut(t, h, event).Value.Value, "forged"))

	require.NoError(t, h.validate(zap.NewNop()).Error(), "every forgery must have been undone")
}

func set[T any](place *T, value T) (undo func()) {
	before := *place
	*place = value
	return func() { *place = before }
}

// someRead finds a key that a read returned, either at the current revision or at an earlier one.
func someRead(t *testing.T, h history, isHistorical bool) *model.KeyValue {
	for _, r := range h.reports {
		for _, operation := range r.KeyValue {
			request, response := operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)
			if response.Range == nil || len(response.Range.KVs) == 0 {
				continue
			}
			// A read that names the current revision is subject to both checks, so it suits neither forgery.
			revision := request.Range.Revision
			if (revision != 0) == isHistorical && revision < response.Revision {
				return &response.Range.KVs[0]
			}
		}
	}
	t.Fatal("the history has no suitable read")
	return nil
}

// someEvent finds an update that is alone in its response, between two other responses with events.
func someEvent(t *testing.T, h history) (*model.WatchEvent, *model.WatchResponse) {
	for _, r := range h.reports {
		for _, watch := range r.Watch {
			for i := 1; i+1 < len(watch.Responses); i++ {
				before, events, after := watch.Responses[i-1].Events, watch.Responses[i].Events, watch.Responses[i+1].Events
				if len(before) > 0 && len(after) > 0 && len(events) == 1 && events[0].Type == model.PutOperation && events[0].PrevValue != nil {
					return &events[0], &watch.Responses[i]
				}
			}
		}
	}
	t.Fatal("the history has no suitable event")
	return nil, nil
}

// loggedPut finds the put in the log that caused an event. The workload writes each value only once.
func loggedPut(t *testing.T, h history, event *model.WatchEvent) *model.PutOptions {
	for _, request := range h.persisted {
		if request.Txn == nil {
			continue
		}
		for i, operation := range request.Txn.OperationsOnSuccess {
			if operation.Type == model.PutOperation && operation.Put.Value == event.Value {
				return &request.Txn.OperationsOnSuccess[i].Put
			}
		}
	}
	t.Fatal("the log has no put for the event")
	return nil
}
