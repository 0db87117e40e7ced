// Package signout remembers which sessions of the console were ended before their tokens expire. A record is a key
// with a TTL in the store, so every peer has it, also after a restart. Peers of older versions replicate and expire the
// keys without reading them. Package apiserver asks here for each request that shows a session's token.
package signout

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const (
	// prefix is followed by digests of the user's name and of the session's ID. The value is empty.
	prefix = "/rookery/ended-sessions/"
	// mostOfAUser bounds the records of one user: signing out needs no role, and must not be a way to fill the store.
	mostOfAUser = 1000
	// retryPause lies between attempts to store a record. An attempt without quorum itself takes five seconds.
	retryPause = time.Second
)

// ErrTooMany says that a session was not ended, because its user has too many records.
var ErrTooMany = fmt.Errorf("this user has signed out %d times within the lifetime of a session", mostOfAUser)

// Session names a session, and all tokens that belong to it.
type Session struct{ User, ID string }

func (s Session) userPrefix() string { return prefix + digest(s.User) + "/" }
func (s Session) key() string        { return s.userPrefix() + digest(s.ID) }

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// Records are the ended sessions. The methods may be called concurrently.
type Records struct {
	store raftstore.Store
	keep  time.Duration
	log   *slog.Logger
	retry chan struct{} // has a value when Run has work

	mu       sync.Mutex
	unstored map[string]time.Time // keys that only this peer knows yet, with their expiry
	ended    chan struct{}        // closed and replaced when unstored gains a key
}

// New returns the records in store. Each is kept for keep, which must outlast every token of its session.
func New(store raftstore.Store, keep time.Duration, log *slog.Logger) *Records {
	return &Records{
		store: store, keep: keep, log: log, retry: make(chan struct{}, 1),
		unstored: map[string]time.Time{}, ended: make(chan struct{}),
	}
}

// Ended tells whether a session was ended, by this peer's own state. It does not block.
func (r *Records) Ended(s Session) bool {
	key := s.key()
	r.mu.Lock()
	_, here := r.unstored[key]
	r.mu.Unlock()
	if here { // asked first, because a key leaves the map after it has entered the store
		return true
	}
	kv, _ := r.store.Get(key)
	return kv != nil
}

// End ends a session on this peer at once, and returns when a majority has the record. After [ErrTooMany] nothing has
// happened. After any other error only this peer refuses the session, and [Records.Run] goes on trying.
func (r *Records) End(ctx context.Context, s Session) error {
	if err := r.endHere(s); err != nil {
		return err
	}
	err := r.put(ctx, s.key(), r.keep)
	if err != nil {
		select {
		case r.retry <- struct{}{}:
		default:
		}
	}
	return err
}

func (r *Records) endHere(s Session) error {
	ofUser := s.userPrefix()
	stored, err := r.store.List(ofUser, "", 0, 1)
	if err != nil {
		return fmt.Errorf("count ended sessions: %w", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	count := stored.Total
	for key := range r.unstored {
		if strings.HasPrefix(key, ofUser) {
			count++
		}
	}
	if count >= mostOfAUser {
		return ErrTooMany
	}
	r.unstored[s.key()] = time.Now().Add(r.keep)
	close(r.ended)
	r.ended = make(chan struct{})
	return nil
}

// put moves a key from this peer's memory to the store. One whose time is over is only forgotten.
func (r *Records) put(ctx context.Context, key string, ttl time.Duration) error {
	if ttl > 0 {
		record := raftstore.Op{Key: key, If: raftstore.Any, Kind: raftstore.Put, Value: []byte{}, TTL: ttl}
		if _, err := r.store.Txn(ctx, raftstore.Txn{record}); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.unstored, key)
	return nil
}

// Run stores the records that [Records.End] could not, until ctx ends. While there are none it only waits.
func (r *Records) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.retry:
		}
		for key, until, ok := r.nextUnstored(); ok && ctx.Err() == nil; key, until, ok = r.nextUnstored() {
			if err := r.put(ctx, key, time.Until(until)); err != nil {
				r.log.Debug("the end of a session is not stored yet", "err", err)
				backoff.Sleep(ctx, retryPause)
			}
		}
	}
}

func (r *Records) nextUnstored() (key string, until time.Time, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, until := range r.unstored {
		return key, until, true
	}
	return "", time.Time{}, false
}

// Await blocks until a session is ended, here or on another peer, and returns nil then. It fails when ctx ends or the
// store is closed.
func (r *Records) Await(ctx context.Context, s Session) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stored := make(chan error, 1)
	go func() { stored <- raftstore.AwaitKey(ctx, r.store, s.key()) }()
	for {
		r.mu.Lock()
		_, here := r.unstored[s.key()]
		ended := r.ended
		r.mu.Unlock()
		if here {
			return nil
		}
		select {
		case <-ended:
		case err := <-stored:
			return err
		}
	}
}
