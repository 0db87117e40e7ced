// Package apitest runs the real API in memory, for the tests of routes that depend on RBAC.
package apitest

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"log/slog"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Start returns an API with the stock roles, which runs until the test ends, and an administrator's client.
func Start(t *testing.T) (*apiserver.Server, kubernetes.Interface) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	api, err := apiserver.New(apiserver.Config{
		Store: raftstore.NewMemory(), Logger: slog.New(slog.DiscardHandler), TokenKeys: authentication.FixedKeys(key),
	})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- api.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	err = wait.PollUntilContextTimeout(t.Context(), 10*time.Millisecond, 2*time.Minute, true,
		func(context.Context) (bool, error) { return api.Ready() == nil, nil })
	if err := errors.Join(err, api.Bootstrap(t.Context())); err != nil {
		t.Fatal(err)
	}
	return api, kubernetes.NewForConfigOrDie(api.ClientConfig("admin", "system:masters"))
}
