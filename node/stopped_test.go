package node

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rundigitalplatform/rookery/node/layers"
	"github.com/rundigitalplatform/rookery/runtime"
)

type hungHolders struct{ runtime.Layers }

func (hungHolders) Holders(ctx context.Context) ([]runtime.Container, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestAStoppedLogDoesNotWaitForAHungPodman(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, mux := &Agent{cfg: Config{Name: "h1"}, layers: &layers.Keeper{Engine: hungHolders{}}}, http.NewServeMux()
		a.stopped(mux)
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/stopped/shop/u/app/log", nil))
		if w.Code != http.StatusGatewayTimeout || !strings.Contains(w.Body.String(), "Podman on h1 does not answer") {
			t.Errorf("%d: %s", w.Code, w.Body)
		}
	})
}
