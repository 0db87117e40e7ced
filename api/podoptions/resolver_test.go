package podoptions

import (
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
)

func TestResolverIsValidated(t *testing.T) {
	for text, want := range map[string]string{
		`{"dns": {"upstreams": ["::1"], "links": {"a_b": "DB"}}, "hosts": {"A_b.c": ["host-gateway"]}, "domain": "x.y"}`: "",

		`{"domain": "a\nb"}`:                           "domain",
		`{"hosts": {"a b": ["192.0.2.1"]}}`:            "hosts",
		`{"hosts": {"a": ["fe80::1%\nx"]}}`:            "hosts",
		`{"dns": {"links": {"A": "b"}}}`:               "dns.links",
		`{"dns": {"upstreams": [""]}}`:                 "dns.upstreams",
		`{"dns": {"upstreams": ["fe80::1%\nsearch"]}}`: "dns.upstreams",
	} {
		options, err := Of(map[string]string{Annotation: text})
		if err != nil {
			t.Fatal(err)
		}
		var fields []string
		for _, fault := range options.Validate(nil, &v1.PodSpec{}) {
			fields = append(fields, fault.Field)
		}
		if got := strings.Join(fields, " "); got != want {
			t.Errorf("%s: %q is refused, want %q", text, got, want)
		}
	}
}
