package adminapi

import (
	"errors"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/runtime"
)

func TestARegistrysAnswerReachesTheClient(t *testing.T) {
	for _, tt := range []struct {
		err         error
		advice      string
		unreachable bool
	}{
		{errors.Join(runtime.ErrUnreachable, runtime.ErrRateLimited), "rate limit", true},
		{runtime.ErrUnreachable, "uplink", true},
		{runtime.ErrNoTag, "no such tag", false},
		{runtime.ErrNoPlatform, "architecture", false},
		{errors.New("denied"), "", false},
	} {
		relayed := &peerhttp.Refusal{Code: pullStatus(&peerhttp.Refusal{Code: pullStatus(tt.err)})}
		got := facts.PullAdvice(relayed)
		if !strings.Contains(got, tt.advice) || (got == "") != (tt.advice == "") || facts.Unreachable(relayed) != tt.unreachable {
			t.Errorf("%v: the advice is %q", tt.err, got)
		}
	}
}
