package apiserver_test

import (
	"context"
	"errors"
	"io"
	"sync"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// An administrator's client that has run away is refused, while another one of that user is served.
func TestOverload(t *testing.T) {
	t.Parallel()
	p := start(t, raftstore.NewMemory(), func(c *apiserver.Config) { c.MaxWrites = 2 })
	cfg := p.listen(t)
	connect := func() func(ctx context.Context, resource string, body any) error {
		cfg.TLSClientConfig = p.ca.sign(t, time.Now().Add(time.Hour), "admin", "system:masters")
		api := client(t, cfg).CoreV1().RESTClient()
		return func(ctx context.Context, resource string, body any) error {
			return api.Post().Namespace("default").Resource(resource).Body(body).MaxRetries(0).Do(ctx).Error()
		}
	}
	script, person, object := connect(), connect(), []byte(`{"metadata": {"generateName": "x"}}`)
	if err := script(t.Context(), "configmaps", object); err != nil {
		t.Fatal(err)
	}
	endless, end := io.Pipe()
	var waits sync.WaitGroup
	defer waits.Wait()
	defer end.Close()
	waits.Go(func() { _ = script(t.Context(), "configmaps", endless) }) // it only takes its share
	poll.Until(t, patience, "the script is refused", func() bool { return apierrors.IsTooManyRequests(script(t.Context(), "configmaps", object)) })
	hasty, giveUp := context.WithCancel(t.Context())
	time.AfterFunc(50*time.Millisecond, giveUp)
	if err := script(hasty, "configmaps", object); !errors.Is(err, context.Canceled) { // which is not counted
		t.Errorf("a request that waits and is given up: %v", err)
	}
	if err := person(t.Context(), "configmaps", object); err != nil {
		t.Error(err)
	}

	events, began := 0, time.Now()
	for person(t.Context(), "events", object) == nil {
		if events++; float64(events) > 1000+5*time.Since(began).Seconds() {
			t.Fatalf("%d events were taken in %s", events, time.Since(began))
		}
	}
	if r := p.Refusals(); events < 1000 || r.Events != 1 || r.Requests != 1 || r.User != "admin" {
		t.Errorf("%d events were taken; refused are %+v", events, r)
	}
}
