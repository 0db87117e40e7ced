package stall

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// server takes a byte of the upload every 50 s, and then sends one after each of its pauses.
type server []time.Duration

func (s server) RoundTrip(r *http.Request) (*http.Response, error) {
	for n := 1; n > 0; time.Sleep(50 * time.Second * time.Duration(n)) {
		n, _ = r.Body.Read(make([]byte, 1))
	}
	body, w := io.Pipe()
	go func() {
		for _, pause := range s {
			if backoff.Sleep(r.Context(), pause) {
				fmt.Fprint(w, "x")
			}
		}
		w.CloseWithError(r.Context().Err())
	}()
	return &http.Response{Body: body}, nil
}

func TestOnlySilenceEndsARequest(t *testing.T) {
	for want, s := range map[error]server{nil: slices.Repeat(server{50 * time.Second}, 500), ErrStalled: {time.Second, 2 * time.Hour}} {
		synctest.Test(t, func(t *testing.T) {
			upload := &http.Request{Body: io.NopCloser(strings.NewReader("a slow upload"))}
			response, err := Transport{s, time.Minute}.RoundTrip(upload)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			time.Sleep(time.Hour) // the reader's own pause
			if _, err := io.ReadAll(response.Body); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
}
