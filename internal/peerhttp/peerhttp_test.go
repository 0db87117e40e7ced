package peerhttp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func TestAnswers(t *testing.T) {
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.RequestURI != "/below/a%2Fb?c" {
			w.WriteHeader(http.StatusConflict)
		}
		w.Write(body)
	}))
	defer echo.Close()
	client := Through("h2", func(context.Context, string) (*url.URL, http.RoundTripper, error) {
		base, err := url.Parse(echo.URL + "/below")
		return base, echo.Client().Transport, err
	}).Limit(8)
	for _, tt := range []struct {
		path string
		body any
		want string
	}{
		{"/a%2Fb?c", []int{1}, "[1] 0 <nil>"},
		{"/a%2Fb?c", strings.NewReader("[2]"), "[2] 0 <nil>"},
		{"/a%2Fb?c", make([]int, 9), "[] 0 read the answer of https://h2"},
		{"/", map[string]string{"error": "it is in use"}, "[] 409 it is in use"},
		{"/", strings.NewReader("busy"), "[] 409 https://h2 answered 409 Conflict: busy"},
	} {
		var answer []int
		err := client.Call(t.Context(), http.MethodPost, tt.path, tt.body, &answer)
		if got := fmt.Sprint(answer, Status(err), err); !strings.HasPrefix(got, tt.want) {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
	err := Plain(client.Call(t.Context(), http.MethodPost, "/", strings.NewReader("busy\n"), nil))
	if fmt.Sprint(Status(err), err) != "409 busy" {
		t.Errorf("plain: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err = At(echo.URL, echo.Client()).Call(ctx, http.MethodGet, "/", nil, nil)
	if !errors.As(err, new(*Unanswered)) || !errors.Is(err, context.Canceled) {
		t.Errorf("unanswered: %v", err)
	}
}
