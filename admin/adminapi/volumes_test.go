package adminapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
)

func TestAnArchiveThatItsPeerDoesNotSurviveIsExplained(t *testing.T) {
	dying := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			w.(http.Flusher).Flush()
		}
		panic(http.ErrAbortHandler)
	}))
	defer dying.Close()
	c := &Client{Base: dying.URL, HTTP: dying.Client()}
	if err := c.FillVolume(t.Context(), "pv", strings.NewReader("tar")); !strings.Contains(fmt.Sprint(err), "command again") {
		t.Errorf("fill: %v", err)
	}
	files, err := c.ReadVolume(t.Context(), "pv")
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	if _, err := io.ReadAll(files); !strings.Contains(fmt.Sprint(err), "peer has stopped sending") {
		t.Errorf("read: %v", err)
	}
}

func TestAnArchiveThatFailsAtItsEndSaysWhy(t *testing.T) {
	s := &Server{Self: "h1", Volumes: Volumes{
		Home: func(context.Context, string) (string, error) { return "h1", nil },
		Read: func(_ context.Context, _ string, w io.Writer) error {
			_, err := io.WriteString(w, "tar")
			return errors.Join(err, errors.New("the files have changed"))
		},
	}}
	home := httptest.NewServer(http.HandlerFunc(s.readVolume))
	defer home.Close()
	files, err := (&Client{Base: home.URL, HTTP: home.Client()}).ReadVolume(t.Context(), "pv")
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	if _, err := io.ReadAll(files); fmt.Sprint(err) != "the files have changed" {
		t.Errorf("got %v", err)
	}
}

func TestOnlyAPeerNamesTheUserOfAnImport(t *testing.T) {
	for group, want := range map[string]string{user.NodesGroup: "ann & bob", user.SystemPrivilegedGroup: "sender"} {
		home := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			r = r.WithContext(request.WithUser(r.Context(), &user.DefaultInfo{Name: "sender", Groups: []string{group}}))
			if got, _ := request.UserFrom(withOriginalUser(r)); got.GetName() != want {
				t.Errorf("from %s it is %s, want %s", group, got.GetName(), want)
			}
		}))
		defer home.Close()
		ctx := request.WithUser(t.Context(), &user.DefaultInfo{Name: "ann & bob"})
		if err := (&Client{Base: home.URL, HTTP: home.Client()}).FillVolume(ctx, "pv", http.NoBody); err != nil {
			t.Error(err)
		}
	}
}
