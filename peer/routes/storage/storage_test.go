package storage

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/admin/backup/backuptest"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/runner"
)

// site is a cluster that may only be read, with the claim shop/db on h1, and a user who may do all but to volumes.
type site struct {
	*Server
	t       *testing.T
	objects map[string]runtime.Object // by the end of their paths
}

func newSite(t *testing.T) *site {
	found, now := volume.Found{Name: "pv-db", Peer: "h1", Size: 1 << 30}, time.Now()
	claim, err := found.Claim("shop", "db")
	if err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, objects: map[string]runtime.Object{
		"db": claim, "pv-db": found.Volume(claim, nil), "pods": &v1.PodList{},
		"shop": &v1.Namespace{ObjectMeta: metav1.ObjectMeta{CreationTimestamp: metav1.NewTime(now.Add(-time.Hour))}},
	}}
	cfg := Config{Self: "h1", Caller: s, Log: slog.New(slog.DiscardHandler)}
	cfg.ClusterID = func() (string, error) { return "5f3a9c01", nil }
	cfg.Volumes.Costs = func(context.Context, string) (inventory.Promotion, error) { return inventory.Promotion{}, nil }
	cfg.Volumes.Kept = func(context.Context) (inventory.KeptData, error) {
		return inventory.KeptData{Unasked: map[string]string{"h3": "dial 10.0.0.3"}, Items: []inventory.Kept{
			{ID: "own", Claim: "shop/db", Since: now, Peers: []string{"h2"}, Kind: "replicated", Name: "k", Snapshot: "s"},
			{ID: "earlier", Claim: "shop/old", Since: now.Add(-2 * time.Hour)},
			{ID: "other", Claim: "shopping/db", Since: now},
		}}, nil
	}
	s.Server = New(t.Context(), cfg)
	return s
}

func (s *site) Config(*http.Request) *rest.Config { return &rest.Config{Transport: s, QPS: -1} }

func (s *site) Allowed(_ *http.Request, right authorizationv1.ResourceAttributes) error {
	if right.Namespace != "shop" {
		return reply.Errorf(http.StatusForbidden, "may not %s %s", right.Verb, right.Resource)
	}
	return nil
}

func (s *site) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodGet {
		s.t.Errorf("something is changed: %s %s", r.Method, r.URL.Path)
	}
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	obj, ok := s.objects[path.Base(r.URL.Path)]
	if !ok {
		w.WriteHeader(http.StatusNotFound)
		return w.Result(), nil
	}
	err := scheme.Codecs.LegacyCodec(v1.SchemeGroupVersion).Encode(obj, w)
	return w.Result(), err
}

// expect sends "METHOD PATH BODY", and returns the answer, which must have the status and the text.
func (s *site) expect(request string, status int, text string) string {
	s.t.Helper()
	parts, mux, w := strings.SplitN(request+" ", " ", 3), http.NewServeMux(), httptest.NewRecorder()
	s.Register(mux)
	mux.ServeHTTP(w, httptest.NewRequest(parts[0], "/rookery/v1/"+parts[1], strings.NewReader(parts[2])))
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		s.t.Errorf("%s: %d %s, want %d with %s", request, w.Code, w.Body, status, text)
	}
	return w.Body.String()
}

func TestAUserOfOneNamespace(t *testing.T) {
	s := newSite(t)
	s.expect(`POST namespaces/shop/volumes/db/move {"peer":"h2"}`, 403, "patch persistentvolumes")
	s.expect(`POST namespaces/shop/volumes/db/promote`, 403, "patch persistentvolumes")
	s.expect(`GET namespaces/shopping/kept`, 403, "list persistentvolumeclaims")
	kept := s.expect(`GET namespaces/shop/kept`, 200, `"id":"own"`)
	for _, foreign := range []string{"earlier", "other", "10.0.0.3"} {
		if strings.Contains(kept, foreign) {
			t.Errorf("%s is in %s", foreign, kept)
		}
	}
}

func TestDataIsReplacedOnlyWhereThatWasAgreedTo(t *testing.T) {
	s := newSite(t)
	s.expect(`POST kept/own/restore {"dryRun":true}`, 200, `"created":[],"replaced":["shop/db"]`)
	s.expect(`POST kept/own/restore {"dryRun":true,"as":"new"}`, 200, `"created":["shop/new"],"replaced":[]`)
	s.expect(`POST kept/own/restore {"dryRun":true}`, 200, "The kept data on h3 cannot be listed")
	s.expect(`POST kept/own/restore`, 409, "was not confirmed")
	s.expect(`POST kept/own/restore {"replace":["shop/new"]}`, 409, "was not confirmed")
	s.expect(`POST kept/own/restore {"as":"db"}`, 409, "choose another name")
	s.expect(`POST kept/gone/restore`, 404, "no kept data")
	s.expect(`GET storage/tasks`, 200, "[]")
}

func TestBackupsAreThoseInThePeersDirectory(t *testing.T) {
	s := newSite(t)
	s.expect(`GET backups`, 200, `"items":[]`)
	s.expect(`POST backups`, 409, "rookery backup schedule")

	b := backuptest.New(t, "db")
	b.State = backuptest.State(1, func(int) (string, []byte) { return "/registry/namespaces/shop", []byte("{}") })
	file := backuptest.Store(t, b)
	dir, name := filepath.Split(file)
	stored, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for other, text := range map[string]string{"backup.key": "secret", "rookery-0-1.tar.zst": "torn"} {
		if err := os.WriteFile(dir+other, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s.cfg.Backups.To = dir
	s.expect(`GET backups`, 200, name)
	s.expect(`GET backups`, 200, `"made":"`+b.Made.Format(time.RFC3339))
	s.expect(`GET backups/`+name, 200, `{"namespaces":["shop"],"claims":["shop/db"]}`)
	s.expect(`GET backups/`+name+`/file`, 200, string(stored))
	s.expect(`GET backups/rookery-0-1.tar.zst`, 409, "not a backup of a cluster")
	s.expect(`GET backups/backup.key/file`, 404, "there is no backup")
	s.expect(`GET backups/..%2F`+filepath.Base(dir)+`%2F`+name+`/file`, 404, "there is no backup")
	s.expect(`POST backups/`+name+`/restore {}`, 400, "not a namespace")
	s.expect(`POST backups/`+name+`/restore {"namespace":"shop","as":"x"}`, 400, "only a claim")
	s.expect(`POST backups/`+name+`/restore {"namespace":"shop","claim":"db","as":"a/b"}`, 400, "not a valid claim name")

	s.cfg.Backups.To = dir + "unmounted"
	s.expect(`GET backups`, 200, "no such file")
}

func TestAnOperationIsItsUsersAndLocksForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.cfg.Operations = runner.NewStore(raftstore.NewMemory(), "h1")
		janes, err := s.site().Submit(t.Context(), &user.DefaultInfo{Name: "jane"}, operation.New(operation.Move, "Move", nil, "shop/db"))
		if err != nil {
			t.Fatal(err)
		}
		s.expect(`GET storage/tasks`, 200, "[]")
		s.expect(`DELETE storage/tasks/`+janes.ID, 404, "no such operation")
		s.expect(`POST kept/own/restore {"dryRun":true}`, 409, "operations wait "+janes.ID)
		var own operation.Status
		if err := json.Unmarshal([]byte(s.expect(`POST kept/own/restore {"as":"new"}`, 200, "shop/new")), &own); err != nil {
			t.Fatal(err)
		}
		s.expect(`DELETE storage/tasks/`+own.ID, 200, "")
		s.expect(`GET storage/tasks`, 200, `"cancelled":true`)
	})
}

func TestRestorePointsOfAUserOfOneNamespace(t *testing.T) {
	s := newSite(t)
	s.objects["persistentvolumeclaims"] = &v1.PersistentVolumeClaimList{}
	s.objects["persistentvolumes"] = &v1.PersistentVolumeList{}
	s.expect(`GET namespaces/shopping/restore-points`, 403, "list persistentvolumeclaims")
	s.expect(`POST namespaces/shopping/restore {"point":"kept/other"}`, 403, "persistentvolumeclaims")
	s.expect(`GET namespaces/shop/restore-points?of=db`, 200, `"name":"kept/own"`)
	s.expect(`GET namespaces/shop/restore-points?of=old`, 404, "no claim")
	s.expect(`POST namespaces/shop/restore {"point":"kept/other"}`, 409, "no restore point")
	s.expect(`POST namespaces/shop/restore {"point":"kept/own","as":"shopping/x"}`, 400, "has to be in namespace shop")
	s.expect(`POST namespaces/shop/restore {"point":"kept/own"}`, 403, "only an administrator")
	kept, _ := s.cfg.Volumes.Kept(t.Context())
	kept.Items[0].Reason = lifecycle.Replaced
	s.cfg.Volumes.Kept = func(context.Context) (inventory.KeptData, error) { return kept, nil }
	s.expect(`POST namespaces/shop/restore {"point":"kept/own","dryRun":true}`, 200, `"replaces":true`)
	s.expect(`POST namespaces/shop/restore {"point":"kept/own"}`, 409, "not confirmed")
}

func TestHoldOfASource(t *testing.T) {
	const byA = `{"operations":["a"],"hold":"any words"}`
	for name, tt := range map[string]struct{ hold, annotation, steps, want string }{
		"two restores":           {"", "", "+a +b +a -a", legacyHold + "b"},
		"both have ended":        {"", "", "+a +b -a -b", ""},
		"reworded":               {"any words", byA, "-a", ""},
		"a person's":             {"stocktaking", "", "+a -a", "stocktaking"},
		"replaced by a person":   {"stocktaking", byA, "-a", "stocktaking"},
		"ended by a person":      {"", byA, "+b -b", ""},
		"by an earlier version":  {legacyHold + "a b", "", "-a -b", ""},
		"joined by that version": {legacyHold + "a b", byA, "-a", legacyHold + "b"},
	} {
		for step := range strings.FieldsSeq(tt.steps) {
			if next, changed := holdersOf(tt.hold, tt.annotation).with(step[1:], step[0] == '+'); changed {
				var source delivery.Source
				patch, err := next.patch("1")
				if err := errors.Join(err, json.Unmarshal(patch, &source)); err != nil {
					t.Fatal(err)
				}
				tt.hold, tt.annotation = source.Spec.Hold, source.Annotations[heldByAnnotation]
			}
		}
		if tt.hold != tt.want || tt.hold == "" && tt.annotation != "" {
			t.Errorf("%s: the hold is %q (%s), want %q", name, tt.hold, tt.annotation, tt.want)
		}
	}
}

func TestMoveShowsWhatIsSentToItsPeer(t *testing.T) {
	got := transferTo([]inventory.Volume{
		{Claim: "shop/cache", Transfers: []inventory.Transfer{{Peer: "h2", Sent: 1}}},
		{Claim: "shop/data", Transfers: []inventory.Transfer{{Peer: "h3", Sent: 1}, {Peer: "h2", Sent: 5, Total: 20}}},
	}, []string{"shop/data"}, "h2")
	if *got != (operation.Progress{Label: "shop/data", Bytes: 5, Total: 20}) {
		t.Error(got)
	}
}
