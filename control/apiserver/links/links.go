// Package links makes the link of `rookery console` short, and good once in the whole cluster. A link has a random
// code in place of its signed token. The store has the token, encrypted with the code, until the link is used.
package links

import (
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/raftstore"
)

const (
	// keyPrefix is followed by a link's ID.
	keyPrefix = "/rookery/links/"
	// idPrefix is followed by a digest of the code.
	idPrefix = "code-"
	// most bounds the stored links: making one needs no role, and must not be a way to fill the store.
	most = 1000
)

// ErrUsed says that another request has used the link first.
var ErrUsed = errors.New("this link was used already")

// Links are those that are not used yet. The methods may be called concurrently.
type Links struct {
	store raftstore.Store
	lasts time.Duration

	mu   sync.Mutex
	here map[string]unstored // by ID
}

// unstored is a link that only this peer knows.
type unstored struct {
	user, token string
	made        time.Time
}

// New returns the links in store, whose tokens last so long at most.
func New(store raftstore.Store, lasts time.Duration) *Links {
	return &Links{store: store, lasts: lasts, here: map[string]unstored{}}
}

// Sign makes the token of a link with that ID.
type Sign func(id string) (string, error)

func idOf(code string) string {
	sum := sha256.Sum256([]byte("id " + code))
	return idPrefix + hex.EncodeToString(sum[:16])
}

func cipherOf(code string) (cipher.AEAD, error) {
	key := sha256.Sum256([]byte("key " + code))
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// Make returns the code of a link for all peers. It needs quorum.
func (l *Links) Make(ctx context.Context, sign Sign) (string, error) {
	if stored, err := l.store.List(keyPrefix, "", 0, 1); err != nil || stored.Total >= most {
		return "", cmp.Or(err, fmt.Errorf("%d links are unused", most))
	}
	code := rand.Text()
	token, err := sign(idOf(code))
	if err != nil {
		return "", err
	}
	aead, err := cipherOf(code)
	if err != nil {
		return "", err
	}
	sealed := aead.Seal(nil, nil, []byte(token), nil)
	_, err = l.store.Txn(ctx, raftstore.Txn{{Key: keyPrefix + idOf(code), Kind: raftstore.Put, Value: sealed, TTL: l.lasts}})
	return code, err
}

// MakeHere returns the code of a link for this peer alone, which replaces the user's last such link.
func (l *Links) MakeHere(user string, sign Sign) (string, error) {
	code := rand.Text()
	token, err := sign(idOf(code))
	if err != nil {
		return "", err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.here, func(_ string, u unstored) bool { return u.user == user || time.Since(u.made) > l.lasts })
	l.here[idOf(code)] = unstored{user, token, time.Now()}
	return code, nil
}

// Token is the one that a code stands for, by this peer's own state; false: it is the code of no unused link.
func (l *Links) Token(code string) (string, bool) {
	l.mu.Lock()
	link, here := l.here[idOf(code)]
	l.mu.Unlock()
	kv, _ := l.store.Get(keyPrefix + idOf(code))
	if kv == nil {
		return link.token, here
	}
	aead, err := cipherOf(code)
	if err != nil {
		return "", false
	}
	token, err := aead.Open(nil, nil, kv.Value, nil)
	return string(token), err == nil
}

// Use succeeds once for a link's ID, and is [ErrUsed] from then on. For a link of [Links.Make] it needs quorum.
// It always succeeds for an ID that is not a link's, as after a sign-in with an issuer.
func (l *Links) Use(ctx context.Context, id string) error {
	l.mu.Lock()
	_, here := l.here[id]
	delete(l.here, id)
	l.mu.Unlock()
	if here || !strings.HasPrefix(id, idPrefix) {
		return nil
	}
	res, err := l.store.Txn(ctx, raftstore.Txn{{Key: keyPrefix + id, If: raftstore.Any, Kind: raftstore.Delete}})
	if err == nil && res.Current[0] == nil {
		return ErrUsed
	}
	return err
}
