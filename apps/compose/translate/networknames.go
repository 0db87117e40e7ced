package translate

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

const (
	// discardPort is the port of a Service with all ports. The API wants one, and it has no effect.
	discardPort = 9
	// maxNumberedNames bounds the names PROJECT-SERVICE-N of a service.
	maxNumberedNames = 32
)

// addNames adds the Service that has the pod's names. It has a cluster IP with every endpoint mode, because that cannot
// be added later.
func (t *translation) addNames(p *pod, on []network) {
	var common []string
	if hostname := p.template.Spec.Hostname; hostname != "" && hostname != p.services[0].Name {
		common = append(common, hostname) // such as my-db of the service my_db, which a program may tell others
	}
	names := podoptions.Names{Networks: map[string][]string{}}
	for _, s := range t.servicesIn(p) {
		common = append(common, t.containerNames(s)...)
		names.Direct = names.Direct || t.wantsDirectNames(s)
	}
	for _, n := range on {
		if n.name != noNetwork {
			all := slices.Concat(common, t.aliasesOn(p, n.name))
			slices.Sort(all)
			names.Networks[n.name] = slices.Compact(all)
		}
	}
	if len(names.Networks) == 0 {
		return
	}
	text, err := json.Marshal(names)
	if err != nil {
		panic(err) // it has only strings
	}
	svc := &v1.Service{ObjectMeta: t.metaFor(p, p.name), Spec: v1.ServiceSpec{
		Selector: p.selector(), IPFamilyPolicy: new(v1.IPFamilyPolicyPreferDualStack),
		Ports: []v1.ServicePort{{
			Name: "all", Protocol: v1.ProtocolTCP, Port: discardPort, TargetPort: intstr.FromInt32(discardPort),
		}},
	}}
	svc.Annotations = map[string]string{podoptions.AllPortsAnnotation: "true", podoptions.NamesAnnotation: string(text)}
	if fixed := t.fixedAddresses(p); len(fixed) > 0 {
		svc.Annotations[podoptions.FixedAddressesAnnotation] = strings.Join(fixed, ",")
	}
	t.add(svc)
}

// containerNames are what Docker calls the containers of a service, on all its networks.
func (t *translation) containerNames(s *service) (names []string) {
	if podoptions.IsHostName(s.Hostname) { // another is warned of where the host name is set
		names = append(names, s.Hostname)
	}
	if s.ContainerName != "" {
		return append(names, t.hostNames(s.key("container_name"), s.ContainerName)...)
	}
	for i := range min(max(s.pod.replicas, 1), maxNumberedNames) {
		if name := fmt.Sprintf("%s-%s-%d", t.project.Name, s.Name, i+1); podoptions.IsHostName(name) {
			names = append(names, name)
		}
	}
	return names
}

// aliasesOn are the names of the pod's services on one network, and their aliases there.
func (t *translation) aliasesOn(p *pod, name string) (names []string) {
	for _, s := range t.servicesIn(p) {
		var settings types.ServiceNetworkConfig
		for _, n := range t.networksOf(s.ServiceConfig) {
			if n.name == name && n.settings != nil {
				settings = *n.settings
			}
		}
		if settings.ServiceNameAliasEnabled() {
			names = append(names, t.hostNames("services."+s.Name, s.Name)...)
		}
		names = append(names, t.hostNames(s.key("networks"), settings.Aliases...)...)
	}
	return names
}

// hostNames returns those of the names that can be asked for, and warns of the others.
func (t *translation) hostNames(path string, names ...string) (valid []string) {
	for _, name := range names {
		if name = strings.TrimSuffix(name, "."); podoptions.IsHostName(name) {
			valid = append(valid, name)
		} else if name != "" { // an alias from a variable that is not set
			t.warn(path, "%q does not resolve: a name has at most 253 letters, digits, hyphens, underscores and dots", name)
		}
	}
	return valid
}

// wantsDirectNames tells whether a service's names lead to the addresses of its pods.
func (t *translation) wantsDirectNames(s *service) bool {
	if s.Deploy == nil {
		return false
	}
	mode := s.Deploy.EndpointMode
	if mode != "" && mode != "vip" && mode != "dnsrr" {
		t.refuse(s.key("deploy.endpoint_mode"), "%q is not an endpoint mode: write vip or dnsrr", mode)
	}
	return mode == "dnsrr"
}
