package rehearsal

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/backup/backuptest"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/identity/identitytest"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// listen serves on loopback with a peer's certificate; for nil, without TLS.
func listen(t *testing.T, id *identity.Identity) netip.AddrPort {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	if id == nil {
		server.Start()
	} else {
		server.TLS = &tls.Config{Certificates: []tls.Certificate{*id.Certificate()}}
		server.StartTLS()
	}
	t.Cleanup(server.Close)
	return netip.MustParseAddrPort(server.Listener.Addr().String())
}

func TestTheSiteIsKnownByItsKeys(t *testing.T) {
	first, rotated := identitytest.New(t, "h1"), identitytest.New(t, "h2")
	own := identitytest.Join(t, first, "h1")
	for name, c := range map[string]struct {
		answers *identity.Identity
		alive   bool
	}{
		"a peer of the backup":         {first, true},
		"a peer that has joined since": {identitytest.Join(t, first, "h3"), true},
		"a peer with another CA":       {rotated, true},
		"a peer of another cluster":    {identitytest.New(t, "h1"), false},
		"another program":              {nil, false},
		"this machine":                 {own, false},
	} {
		site := Site{
			Addresses: []netip.AddrPort{listen(t, c.answers)}, CA: first.CA().Raw,
			Keys: []string{first.Fingerprint(), rotated.Fingerprint()},
		}
		if err := site.CheckGone(t.Context(), own.Fingerprint()); errors.As(err, new(Alive)) != c.alive || !c.alive && err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSiteOf(t *testing.T) {
	settings := siteconfig.Sealed{Record: siteconfig.Record{Serial: 1, Values: siteconfig.Values{
		"site-address": {Text: "192.0.2.9,2001:db8::9"},
	}}}
	kvs, err := settings.SiteKeys()
	must(t, err)
	state := [][2]string{
		{cluster.PeersPrefix + "a", `{"address": "192.0.2.1", "otherAddress": "2001:db8::1", "port": 6443, "fingerprint": "a"}`},
		{cluster.PeersPrefix + "b", `{"address": "192.0.2.2", "port": 6443, "fingerprint": "b"}`},
		{cluster.PeersPrefix + "w", `{"address": "192.0.2.3", "port": 6443, "fingerprint": "w", "witness": true}`},
		{kvs[0].Key, string(kvs[0].Value)},
	}
	b := backuptest.New(t)
	b.State = backuptest.State(len(state), func(i int) (string, []byte) { return state[i][0], []byte(state[i][1]) })
	site, err := SiteOf(b)
	must(t, err)
	const want = "[192.0.2.1:6443 [2001:db8::1]:6443 192.0.2.9:6443 [2001:db8::9]:6443 192.0.2.2:6443] [a b]"
	if got := fmt.Sprint(site.Addresses, site.Keys); got != want || len(site.CA) == 0 {
		t.Errorf("got %s, want %s", got, want)
	}
}

// daemon starts from a data directory. ask sends it "METHOD PATH", and restarts gets a value at each restart.
func daemon(t *testing.T, dir string) (ask func(string) (int, string), restarts <-chan struct{}) {
	record, err := Read(dir)
	must(t, err)
	restarted, mux := make(chan struct{}, 1), http.NewServeMux()
	routes := Routes{Record: record, DataDir: dir, Log: slog.New(slog.DiscardHandler), Restart: func() { restarted <- struct{}{} }}
	routes.Register(mux)
	mux.HandleFunc("/", func(http.ResponseWriter, *http.Request) {})
	return func(request string) (int, string) {
		method, path, _ := strings.Cut(request, " ")
		w := httptest.NewRecorder()
		routes.Guard(mux).ServeHTTP(w, httptest.NewRequest(method, "/rookery/v1/"+path, nil))
		return w.Code, w.Body.String()
	}, restarted
}

func TestOnlyARehearsalRefuses(t *testing.T) {
	dir := t.TempDir()
	site, _ := daemon(t, dir)
	must(t, Record{}.Begin(dir))
	copied, _ := daemon(t, dir)
	for request, want := range map[string]int{
		"GET backup": 409, "POST backups": 409, "POST backup-schedule": 409, "POST restic/snapshots": 409,
		"POST restic/repository": 409, "GET archives/pv": 409, "POST alerts/test": 409, "POST tokens": 409,
		"PUT archives/pv": 200, "POST restic/restores": 200, "GET backups": 200, "GET backup-schedule": 200, "GET status": 200,
	} {
		if got, text := copied(request); got != want {
			t.Errorf("%s in a rehearsal: %d %s", request, got, text)
		}
		if got, text := site(request); got != 200 {
			t.Errorf("%s at the site: %d %s", request, got, text)
		}
	}
	if got, text := site("DELETE rehearsal"); got != 409 || !strings.Contains(text, "no rehearsal") {
		t.Errorf("the site is promoted: %d %s", got, text)
	}
}

func TestPromotion(t *testing.T) {
	id := identitytest.New(t, "h1")
	at := func(id2 *identity.Identity) Site {
		return Site{CA: id.CA().Raw, Addresses: []netip.AddrPort{listen(t, id2)}}
	}
	for name, c := range map[string]struct {
		site           Site
		damaged        bool
		query, refusal string
	}{
		"the site is gone":          {site: at(nil)},
		"the site answers":          {site: at(id), refusal: "still answers at 127.0.0.1"},
		"the site is abandoned":     {site: at(id), query: "?abandon=true"},
		"the record is damaged":     {damaged: true, refusal: "it is not known"},
		"it is damaged, and forced": {damaged: true, query: "?abandon=true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			must(t, Record{Site: c.site}.Begin(dir))
			if c.damaged {
				must(t, os.Truncate(filepath.Join(dir, fileName), 5))
			}
			ask, restarts := daemon(t, dir)
			code, text := ask("DELETE rehearsal" + c.query)
			record, err := Read(dir)
			must(t, err)
			if promoted := c.refusal == ""; promoted != (code == 200) || promoted != (record == nil) || !strings.Contains(text, c.refusal) {
				t.Fatalf("%d %s, and the record is %v", code, text, record)
			}
			if record == nil {
				<-restarts
			}
		})
	}
}
