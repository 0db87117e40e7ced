package podman

import "testing"

func TestIsUnreachable(t *testing.T) {
	const ping = `initializing source docker://reg.test/denied/timeout:1: pinging container registry reg.test: Get "https://reg.test/v2/": `
	const read = `initializing source docker://reg.test/denied/timeout:1: reading manifest 1 in reg.test/denied/timeout: `
	for text, want := range map[string]bool{
		ping + "dial tcp 192.0.2.1:443: connect: connection refused":               true,
		ping + "dial tcp 192.0.2.1:403: connect: no route to host":                 true,
		ping + "dial tcp: lookup reg.test on 192.0.2.1:53: server misbehaving":     true,
		ping + "net/http: TLS handshake timeout":                                   true,
		ping + "x509: certificate has expired or is not yet valid":                 true,
		read + "received unexpected HTTP status: 502 Bad Gateway":                  true,
		read + "toomanyrequests: You have reached your pull rate limit":            true,
		read + `StatusCode: 429, ""`:                                               true,
		"fetching blob: invalid status code from registry 503 (Unavailable)":       true,
		read + "manifest unknown":                                                  false,
		read + `StatusCode: 403, ""`:                                               false,
		read + `StatusCode: 404, "timeout"`:                                        false,
		read + "requested access to the resource is denied":                        false,
		"(Mirrors also failed: [dial tcp: i/o timeout]): " + read + "unauthorized": false,
		read + "no image found in manifest list for architecture arm64":            false,
		"writing blob: no space left on device":                                    false,
	} {
		if got := isUnreachable("reg.test/denied/timeout:1", text); got != want {
			t.Errorf("%s: %v", text, got)
		}
	}
}
