package front

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/rundigitalplatform/rookery/api/outdated"
	"github.com/rundigitalplatform/rookery/raftstore"
)

func TestListsWithoutAQuorumAreMarked(t *testing.T) {
	cutOff := &raftstore.NoQuorumError{}
	for _, tt := range []struct {
		path   string
		sync   error
		marked bool
	}{
		{"volumes", nil, false},
		{"volumes", cutOff, true},
		{"namespaces/shop/kept", cutOff, true},
		{"volumes", raftstore.ErrClosed, true},
		{"status", cutOff, false}, // it reports the quorum itself
	} {
		nothing := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
		server := httptest.NewServer(CurrentLists(func(context.Context) error { return tt.sync }, nothing))
		defer server.Close()
		var seen outdated.Detector
		answer, err := (&http.Client{Transport: seen.Wrap(server.Client().Transport)}).Get(server.URL + "/rookery/v1/" + tt.path)
		if err != nil {
			t.Fatal(err)
		}
		if answer.Body.Close(); answer.StatusCode != http.StatusOK || (seen.Err() != nil) != tt.marked {
			t.Errorf("%+v: %s, %v", tt, answer.Status, seen.Err())
		}
	}
}
