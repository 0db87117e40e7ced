package facts

import (
	"net/http"

	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

// The statuses by which [Client.Pull] learns what a registry has answered.
const (
	StatusUnreachable = http.StatusFailedDependency
	StatusRateLimited = http.StatusPaymentRequired // 429 is the API's own
	StatusNoTag       = http.StatusGone
	StatusNoPlatform  = http.StatusNotAcceptable
)

// UnreachableAdvice is the cure for a registry that gives no answer.
const UnreachableAdvice = "the registry cannot be reached, or is busy: check its address and the uplink, and try again"

// Unreachable tells whether [Client.Pull] has failed because its registry gave no answer, or none about the image.
func Unreachable(err error) bool {
	return peerhttp.Status(err) == StatusUnreachable || peerhttp.Status(err) == StatusRateLimited
}

// PullAdvice is the cure for a failed [Client.Pull]; "": a login may help, or the failure is not the registry's.
func PullAdvice(err error) string {
	return map[int]string{
		StatusUnreachable: UnreachableAdvice,
		StatusRateLimited: "the registry's rate limit is used up: try again later, or log in to the registry for a higher one",
		StatusNoTag:       "the registry has no such tag: check its spelling",
		StatusNoPlatform:  "the image is not made for that machine's architecture: choose another tag, or build it there",
	}[peerhttp.Status(err)]
}
