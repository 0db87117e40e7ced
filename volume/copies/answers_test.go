package copies

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

// A peer that does not stop talking is not listened to for ever.
func TestEndlessAnswer(t *testing.T) {
	endless := &endless{}
	c := &Copier{remote: func(string, *http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(io.MultiReader(strings.NewReader(`[{"ID":"`), endless))}, nil
	}}
	if _, err := c.Snapshots(t.Context(), "two", "data"); err == nil || endless.read > 2*maxAnswer {
		t.Errorf("%d bytes were read: %v", endless.read, err)
	}
}

type endless struct{ read int }

func (e *endless) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = 'x'
	}
	e.read += len(b)
	return len(b), nil
}
