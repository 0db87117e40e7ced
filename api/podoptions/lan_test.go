package podoptions

import (
	"fmt"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
)

func TestValidateLANs(t *testing.T) {
	const eth0, address = `"interface": "eth0", `, `"addresses": ["192.168.1.53/24"]`
	for lans, want := range map[string]string{
		eth0 + address + `, "gateways": ["192.168.1.1"], "parent": "eth0.20", "mac": "02:42:00:00:00:01"`: "",
		eth0 + `"addresses": ["192.168.1.53/24", "fd00::53/64"], "gateways": ["fe80::1"]`:                 "",
		`"interface": "../lo", ` + address:                                      "name of a device",
		`"interface": "all", ` + address:                                        "name of a device",
		eth0 + address + `, "parent": "eth0 1"`:                                 "name of a device",
		eth0 + address + `, "mac": "01:00:5e:00:00:01"`:                         "even first byte",
		eth0 + address + `, "gateways": ["192.168.2.1"]`:                        "same subnet",
		eth0 + address + `, "gateways": ["192.168.1.53"]`:                       "another address",
		eth0 + address + `, "gateways": ["192.168.1.1", "192.168.1.2"]`:         "only default route",
		eth0 + `"addresses": []`:                                                "one of each",
		eth0 + `"addresses": [""]`:                                              "address of a host",
		eth0 + `"addresses": ["192.168.1.0/24"]`:                                "address of a host",
		eth0 + `"addresses": ["192.168.1.255/24"]`:                              "address of a host",
		eth0 + `"addresses": ["127.0.0.2/8"]`:                                   "address of a host",
		eth0 + `"addresses": ["192.168.1.53/24", "192.168.1.54/24"]`:            "one of each",
		eth0 + address + `}, {"interface": "eth1", ` + address:                  "unique",
		eth0 + address + `}, {"interface": "eth0", "addresses": ["10.0.0.5/8"]`: "unique",
	} {
		options, err := Of(map[string]string{Annotation: `{"lans": [{` + lans + `}]}`})
		if err != nil {
			t.Fatal(err)
		}
		if errs := options.Validate(nil, &v1.PodSpec{}); (len(errs) == 0) != (want == "") || !strings.Contains(fmt.Sprint(errs), want) {
			t.Errorf("%s: %v", lans, errs)
		}
		if len(options.Validate(nil, &v1.PodSpec{HostNetwork: true})) == 0 || options.CheckLevel("baseline") == nil {
			t.Errorf("%s is allowed with the host's network, or at the level baseline", lans)
		}
	}
}
