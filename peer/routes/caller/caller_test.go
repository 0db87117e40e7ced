package caller

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/rundigitalplatform/rookery/api/reply"
)

func TestRead(t *testing.T) {
	for body, want := range map[string]int{
		"": 200, `{"name":"a"}` + "\n": 200, `{"nam":"a"}`: 400, `{"name":1}`: 400, `{"name":"a"`: 400, `{}{}`: 400,
		`{"name":"` + strings.Repeat("a", 3<<20) + `"}`: 413,
	} {
		var into struct{ Name string }
		w := httptest.NewRecorder()
		if reply.JSON(w, into, reply.Read(httptest.NewRequest("POST", "/", strings.NewReader(body)), &into)); w.Code != want {
			t.Errorf("%.20s: %d %s, want %d", body, w.Code, w.Body, want)
		}
	}
}

func TestReplyHasTheStatusOfTheError(t *testing.T) {
	missing := apierrors.NewNotFound(schema.GroupResource{Resource: "pods"}, "web")
	for err, want := range map[error]int{
		fmt.Errorf("read: %w", missing): 404, reply.Errorf(409, "%w", missing): 409, reply.BadRequest("no"): 400, errors.New("broken"): 500,
	} {
		w := httptest.NewRecorder()
		if reply.JSON(w, "unseen", err); w.Code != want || w.Body.String() != fmt.Sprintf("{\"error\":%q}\n", err) {
			t.Errorf("%v: %d %s, want %d", err, w.Code, w.Body, want)
		}
	}
}

func TestNobodyIsTheAnonymousUser(t *testing.T) {
	if got := User(httptest.NewRequest("GET", "/", nil)).GetName(); got != user.Anonymous {
		t.Errorf("a request that has not passed the guard is from %s", got)
	}
}
