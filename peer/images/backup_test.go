package images

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/rundigitalplatform/rookery/cluster/clustertest"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
)

// loadedOn has offers by "PEER REF".
type loadedOn struct {
	Exchange
	offers map[string]images.Offer
}

func (l loadedOn) Loaded(_ context.Context, peer, ref string) (images.Offer, runtime.ImageContent, error) {
	offer, has := l.offers[peer+" "+ref]
	if !has {
		return offer, runtime.ImageContent{}, runtime.ErrNotFound
	}
	return offer, runtime.ImageContent{Config: []byte(`{"config": {"Labels": {"io.rookery.build": "web"}}}`)}, nil
}

func TestABackupHasEachImageOnceFromWhicheverPeer(t *testing.T) {
	peers := loadedOn{offers: map[string]images.Offer{
		"h1 localhost/web:1@sha256:a": {ID: "sha256:a"},
		"h2 localhost/web:1@sha256:a": {ID: "sha256:a"},
		"h2 localhost/web:1":          {ID: "sha256:a", Name: "localhost/web:1"},
		"h2 db":                       {ID: "sha256:b", Name: "docker.io/library/db:latest"},
		"h2 localhost/unused:1":       {ID: "sha256:c"},
	}}
	all, err := ForBackup{
		Records: clustertest.Records{{Name: "h1"}, {Name: "h2"}, {Name: "away"}, {Name: "w", Witness: true}}.Peers,
		Alive:   func(peer string) bool { return peer[0] == 'h' }, Exchange: peers, Log: slog.New(slog.DiscardHandler),
	}.List(t.Context(), []string{"localhost/web:1@sha256:a", "db", "nginx", "localhost/gone:1"})
	if err != nil {
		t.Fatal(err)
	}
	const want = "[localhost/web:1 docker.io/library/db:latest] [localhost/gone:1] [away]"
	if got := fmt.Sprint(all.List, all.Missing, all.Unasked); got != want || !all.List[0].Built {
		t.Errorf("got %s, want %s, and built", got, want)
	}
}
