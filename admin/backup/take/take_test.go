package take

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/cluster/clustertest"
	"github.com/rundigitalplatform/rookery/cluster/identity/identitytest"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// state is a store that may lack a quorum.
type state struct {
	*raftstore.Memory
	quorum error
}

func (s state) Sync(context.Context) error { return s.quorum }

func (state) Export(w io.Writer) (int64, error) {
	_, err := io.WriteString(w, "state")
	return 7, err
}

type oneKey struct{}

func (oneKey) Used() ([]string, error) { return []string{"k1"}, nil }
func (oneKey) Keys() []keyring.Key     { return []keyring.Key{{Name: "k1"}} }

func TestTake(t *testing.T) {
	id := identitytest.New(t, "h1")
	for _, tt := range []struct {
		keys   bool
		quorum error
	}{{true, nil}, {false, errors.New("no quorum")}} {
		b, err := New(Config{
			Version: "v1", Identity: id, Store: state{raftstore.NewMemory(), tt.quorum}, Keys: oneKey{},
			Records: clustertest.Records{{Name: "h1"}, {Name: "h2"}}.Peers,
		}).Take(t.Context(), tt.keys)
		if err != nil {
			t.Fatal(err)
		}
		if string(b.State) != "state" || b.Revision != 7 || len(b.Cluster) != 8 || len(b.Identity) == 0 ||
			fmt.Sprint(b.Peers, b.SecretsKeys) != "[h1 h2] [k1]" {
			t.Errorf("%+v: %+v", tt, b.Info)
		}
		if b.Island != (tt.quorum != nil) || (len(b.Keys) > 0) != tt.keys {
			t.Errorf("%+v: island %v, %d bytes of keys", tt, b.Island, len(b.Keys))
		}
	}
}

func TestVolumesOf(t *testing.T) {
	all := []backup.Volume{{Name: "a", Claim: "shop/data", Size: 5}, {Name: "b", Claim: "shop/photos"}, {Name: "c"}}
	for _, tt := range []struct{ claims, want string }{
		{"", ""},
		{"all", "a b"},
		{"shop/photos", "b"},
		{"shop/photos all shop/photos", "b a"},
		{"shop/nix", "error: claim shop/nix has no volume that Rookery manages: `rookery volumes` lists them"},
		{"data", `error: "data" is not a claim: write NAMESPACE/NAME, such as default/data`},
	} {
		volumes, err := VolumesOf(strings.Fields(tt.claims), all)
		var names []string
		for _, v := range volumes {
			names = append(names, v.Name)
		}
		got := strings.Join(names, " ")
		if err != nil {
			got = "error: " + err.Error()
		}
		if got != tt.want {
			t.Errorf("%q: %s, want %s", tt.claims, got, tt.want)
		}
	}
}
