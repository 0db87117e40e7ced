package translate

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

func withGuests() compose.Site {
	site := threePeers()
	site.Guests = map[string]bool{"app": true, "more": true}
	return site
}

func TestWhichServicesAreGuests(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ vpn, app, more, workload string }{
		{workload: "app"},
		{app: "scale: 2", workload: "app"},
		{app: "sysctls: {kernel.shmmax: 1}", workload: "app"},
		{app: "sysctls: {net.core.somaxconn: 1}", workload: "vpn"},
		{app: "ports: [80]", workload: "vpn"},
		{app: "dns: 9.9.9.9", workload: "vpn"},
		{app: `pid: "service:vpn"`, workload: "vpn"},
		{more: `network_mode: "service:app"`, workload: "vpn"},
		{vpn: "network_mode: host", workload: "vpn"},
		{vpn: "scale: 2", workload: "vpn"},
	} {
		o := translatedAt(t, withGuests(), fmt.Sprintf(`
services:
  vpn: {image: v, %s}
  app: {image: a, network_mode: "service:vpn", %s}
  more: {image: m, %s}`, tt.vpn, tt.app, tt.more))
		o.wantQuiet()
		options := o.options("app")
		if got := o.service("app").Workload; got != tt.workload || (len(options.NetworkOf) > 0) != (got == "app") {
			t.Errorf("%+v: it runs in %s, with the network of %v", tt, got, options.NetworkOf)
		}
		if errs := options.Validate(nil, &o.template("app").Spec); len(errs) > 0 {
			t.Errorf("%+v: %v", tt, errs)
		}
	}
}

func TestGuestsGoWithTheirOwner(t *testing.T) {
	t.Parallel()
	const file = `
services:
  vpn: {image: v, volumes: [%s]}
  app: {image: a, network_mode: "service:vpn", volumes: ["data:/data", %s]}
volumes: {data: , state: , added: }`
	o := translatedAt(t, withGuests(), fmt.Sprintf(file, "", ""))
	if !slices.ContainsFunc(o.template("vpn").Spec.Volumes, func(v v1.Volume) bool { return strings.HasSuffix(claimref.Named(&v), "data") }) {
		t.Errorf("the owner may be scheduled away from its guest's volume: %v", o.template("vpn").Spec.Volumes)
	}
	if names := objectOf[*v1.Service](o, "vpn").Annotations[podoptions.NamesAnnotation]; !strings.Contains(names, `"app"`) {
		t.Errorf("the names of the owner are %s", names)
	}
	site := withGuests()
	site.Mounted = map[string][]string{"vpn": health.Claims(&o.template("vpn").Spec)}
	if added := translatedAt(t, site, fmt.Sprintf(file, "", `"added:/added"`)); !reflect.DeepEqual(o.template("vpn"), added.template("vpn")) {
		t.Error("a second volume of a guest changes an owner without any")
	}
	before := translatedAt(t, withGuests(), fmt.Sprintf(file, `"state:/state"`, ""))
	after := translatedAt(t, withGuests(), fmt.Sprintf(file, `"state:/state"`, `"added:/added"`))
	if !reflect.DeepEqual(before.template("vpn"), after.template("vpn")) {
		t.Error("a further volume of a guest changes the owner")
	}
}

func TestAnOwnerBeginsAtTheFolderOfItsGuest(t *testing.T) {
	t.Parallel()
	site := withGuests()
	site.Folders = compose.Folders{Mode: compose.LiveFolders, Peer: "a", Here: true, Sources: map[string]compose.Folder{
		"/srv/live": {Top: "/srv/live", Path: "/srv/live"},
	}}
	o := translatedAt(t, site, `
services:
  vpn: {image: v}
  app: {image: a, network_mode: "service:vpn", volumes: ["aa:/a", "/srv/live:/live"]}
volumes: {aa: }`)
	if claims := health.Claims(&o.template("vpn").Spec); len(claims) != 1 || !strings.Contains(claims[0], "live") {
		t.Errorf("the owner names %v", claims)
	}
}
