package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func TestPeerRemovalNamesVolumes(t *testing.T) {
	at := new(time.Now().Add(-5 * time.Minute))
	with := func(copies ...inventory.Copy) []inventory.Volume {
		return []inventory.Volume{
			{Claim: "shop/data", Kind: "replicated", Peer: "h3", Copies: copies}, {Claim: "shop/other", Kind: "local", Peer: "h1"},
		}
	}
	inSync, outdated := inventory.Copy{Peer: "h1", At: at}, inventory.Copy{Peer: "h2", At: at, Outdated: true}
	local := []inventory.Volume{{Name: "pvc-1", Kind: "local", Peer: "h3"}}
	for _, tt := range []struct {
		volumes       []inventory.Volume // nil: they cannot be listed
		answer, says  string             // no answer: no terminal
		asks, removes bool
	}{
		{with(outdated, inSync), "no", "shop/data fails over to its copy on h1", false, true},
		{with(outdated), "yes", "(on h2, 5m old) and waits: `rookery volumes promote shop/data`", true, true},
		{with(inventory.Copy{Peer: "h2"}), "y", "has no copy and is lost with the peer", true, true},
		{with(inventory.Copy{Peer: "h2", Unknown: "timeout"}), "no", "waits for h2", true, false},
		{[]inventory.Volume{{Kind: "replicated", Peer: "h3", Copies: []inventory.Copy{inSync}, Unfenced: true}}, "no", "hold no lease", true, false},
		{local, "no", "pvc-1 is local and is lost with the peer", true, false},
		{local, "", "its files stay on that machine's disk", false, true},
		{nil, "no", "It is not known which volumes are on h3", false, true},
	} {
		removed := make(chan bool, 1)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodDelete:
				removed <- true
				fmt.Fprint(w, "{}")
			case strings.HasSuffix(r.URL.Path, "/peers"):
				fmt.Fprint(w, `[{"name": "h3", "state": "dead"}]`)
			case tt.volumes == nil:
				http.Error(w, "broken", http.StatusInternalServerError)
			default:
				if err := json.NewEncoder(w).Encode(tt.volumes); err != nil {
					t.Error(err)
				}
			}
		}))
		var out strings.Builder
		r := peerRemoval{client: &adminapi.Client{Base: server.URL, HTTP: server.Client()}, name: "h3", out: &out, errOut: &out}
		if tt.answer != "" {
			r.answers = strings.NewReader(tt.answer + "\n")
		}
		err := r.run(t.Context())
		server.Close()
		said := out.String()
		if !strings.Contains(said, tt.says) || strings.Contains(said, "shop/other") || strings.Contains(said, "(yes/no)") != tt.asks ||
			(len(removed) == 1) != tt.removes || (err == nil) != tt.removes {
			t.Errorf("want %q, a question: %t, removed: %t; got %v:\n%s", tt.says, tt.asks, tt.removes, err, said)
		}
	}
}
