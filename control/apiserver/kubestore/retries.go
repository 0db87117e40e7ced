package kubestore

import (
	"context"
	"sync"
	"time"
)

// longestTurn bounds how long one retry holds up the next. It may wait for an admission webhook, which may write the same object.
const longestTurn = 250 * time.Millisecond

// retryQueue has the changes that lost a conflict try again one by one, in the order in which they lost. All at once, n of them
// would take n²/2 attempts, and leave Raft and gossip waiting for the processor. It only saves work: the transaction decides who wins.
type retryQueue struct {
	last sync.Map // by key: a chan struct{} that is closed when the last turn given out has ended
}

// wait returns when it is the caller's turn, or ctx has ended. Either way, leave must be called.
func (q *retryQueue) wait(ctx context.Context, key string) (leave func()) {
	mine := make(chan struct{})
	if ahead, busy := q.last.Swap(key, mine); busy {
		select {
		case <-ahead.(chan struct{}):
		case <-ctx.Done():
		}
	}
	pass := func() {
		q.last.CompareAndDelete(key, mine)
		close(mine)
	}
	late := time.AfterFunc(longestTurn, pass)
	return func() {
		if late.Stop() {
			pass()
		}
	}
}
