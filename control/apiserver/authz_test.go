package apiserver

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/tools/cache"
)

// Nobody is refused at a start because the roles have not been read yet.
func TestRolesAreReadFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var read atomic.Bool
		o := &onceRead{read: []cache.InformerSynced{read.Load}, Authorizer: authorizer.AuthorizerFunc(func(context.Context, authorizer.Attributes) (authorizer.Decision, string, error) {
			if read.Load() {
				return authorizer.DecisionAllow, "", nil
			}
			return authorizer.DecisionNoOpinion, "", nil
		})}
		began := time.Now()
		if d, _, err := o.Authorize(t.Context(), nil); d != authorizer.DecisionNoOpinion || err != nil || time.Since(began) < mostWait {
			t.Errorf("without roles: %v, %v after %v", d, err, time.Since(began))
		}
		time.AfterFunc(2*time.Second, func() { read.Store(true) })
		if d, _, err := o.Authorize(t.Context(), nil); d != authorizer.DecisionAllow || err != nil {
			t.Errorf("with roles that come: %v, %v", d, err)
		}
	})
}
