package status

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	schedulerutil "k8s.io/kubernetes/pkg/scheduler/util"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/control/controller"
)

func (c comparison) services(sets []workload) (all []adminwire.Problem) {
	served := map[string]map[string]bool{} // the names of the ports that have endpoints, by Service
	for _, slice := range c.Slices {
		key := slice.Namespace + "/" + slice.Labels[discoveryv1.LabelServiceName]
		if served[key] == nil {
			served[key] = map[string]bool{}
		}
		for _, port := range slice.Ports {
			if port.Name != nil && len(slice.Endpoints) > 0 {
				served[key][*port.Name] = true
			}
		}
	}
	for _, s := range c.Services {
		if s.DeletionTimestamp != nil {
			continue
		}
		if s.Spec.Type == corev1.ServiceTypeLoadBalancer && len(s.Status.LoadBalancer.Ingress) == 0 && !published.Is(s) {
			all = append(all, c.about("Service", s, c.noAddress(s)))
		}
		if ranges := published.SourceRanges(s); s.Spec.Type == corev1.ServiceTypeLoadBalancer && slices.Equal(ranges, []string{""}) {
			all = append(all, c.about("Service", s, adminwire.Problem{
				ID: "sources", Severity: adminwire.Warning,
				What: "admits no client: its annotation " + corev1.AnnotationLoadBalancerSourceRangesKey + " is empty",
				Do:   "list the clients' networks there, or remove the annotation: " + command("edit service", s),
			}))
		}
		if why := c.leadsNowhere(s, served[s.Namespace+"/"+s.Name], sets); why != "" {
			all = append(all, c.about("Service", s, adminwire.Problem{
				Early: adminwire.Hidden, Patience: settleTime, What: "has no endpoints: " + why,
				Do: "make its selector and targetPort match its pods: " + command("edit service", s),
			}))
		} else if len(s.Spec.Selector) == 0 && served[s.Namespace+"/"+s.Name] == nil && s.Spec.Type != corev1.ServiceTypeExternalName {
			all = append(all, c.about("Service", s, adminwire.Problem{
				Severity: adminwire.Remark, What: "has no endpoints: it has no selector and no EndpointSlice",
				Do: "add a selector: " + command("edit service", s),
			}))
		} else if why := c.undeclaredPort(s); why != "" {
			all = append(all, c.about("Service", s, adminwire.Problem{
				Severity: adminwire.Remark, What: "may have the wrong port: " + why,
				Do: "if it does not answer, correct its targetPort: " + command("edit service", s),
			}))
		}
	}
	return all
}

// noAddress is the problem of a LoadBalancer Service without an address.
func (c comparison) noAddress(s *corev1.Service) adminwire.Problem {
	p := adminwire.Problem{
		ID: "address", Early: adminwire.Hidden, What: reasoned("has no address on the LAN", c.warning(s)),
		Do: "add a free LAN address to load-balancer-addresses with `rookery settings set`, or make it a NodePort: " +
			command("patch service", s, `-p '{"spec":{"type":"NodePort"}}'`),
	}
	if s.Spec.LoadBalancerIP != "" {
		p.Do = "correct or remove its loadBalancerIP; or " + p.Do
	}
	if class := s.Spec.LoadBalancerClass; class != nil && *class != controller.LoadBalancerClass {
		p.What = "has no address: no controller of its loadBalancerClass " + *class + " has given it one"
		p.Do = "install that controller; or delete the Service and create it without a loadBalancerClass, which cannot be changed"
	}
	return p
}

// leadsNowhere says why a port of a Service has no endpoints. Pods that are not ready are their workload's problem, and
// one that is scaled to zero, or a Job that has ended, is as declared.
func (c comparison) leadsNowhere(s *corev1.Service, served map[string]bool, sets []workload) string {
	i := slices.IndexFunc(s.Spec.Ports, func(port corev1.ServicePort) bool { return !served[port.Name] })
	if i < 0 || len(s.Spec.Selector) == 0 || s.Spec.ClusterIP == corev1.ClusterIPNone || s.Spec.Type == corev1.ServiceTypeExternalName {
		return ""
	}
	selector := labels.SelectorFromValidatedSet(s.Spec.Selector)
	selects := func(namespace string, has map[string]string) bool {
		return namespace == s.Namespace && selector.Matches(labels.Set(has))
	}
	switch {
	case slices.ContainsFunc(c.Pods, func(pod *corev1.Pod) bool { return selects(pod.Namespace, pod.Labels) && podutil.IsPodReady(pod) }):
		return fmt.Sprintf("none of its pods has the target port %s by %s", s.Spec.Ports[i].TargetPort.String(), s.Spec.Ports[i].Protocol)
	case slices.ContainsFunc(c.Pods, func(pod *corev1.Pod) bool { return selects(pod.Namespace, pod.Labels) }),
		slices.ContainsFunc(sets, func(w workload) bool { return selects(w.GetNamespace(), w.Template.Labels) }),
		slices.ContainsFunc(c.Jobs, func(j *batchv1.Job) bool { return selects(j.Namespace, j.Spec.Template.Labels) }):
		return ""
	}
	return "no pod and no workload has the labels " + selector.String()
}

// undeclaredPort says that the pods of a Service name their ports, and not its target port. They may listen there all the same.
func (c comparison) undeclaredPort(s *corev1.Service) string {
	selector := labels.SelectorFromValidatedSet(s.Spec.Selector)
	pod := find(c.Pods, func(pod *corev1.Pod) bool {
		return len(s.Spec.Selector) > 0 && pod.Namespace == s.Namespace && podutil.IsPodReady(pod) && selector.Matches(labels.Set(pod.Labels))
	})
	if pod == nil || s.Annotations[podoptions.AllPortsAnnotation] == "true" {
		return ""
	}
	var declared []int32
	for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, port := range container.Ports {
			declared = append(declared, port.ContainerPort)
		}
	}
	for _, port := range s.Spec.Ports {
		if target := port.TargetPort.IntVal; target != 0 && len(declared) > 0 && !slices.Contains(declared, target) {
			return fmt.Sprintf("its targetPort is %d, and its pods have the ports %v", target, declared)
		}
	}
	return ""
}

// takenPorts are the pods whose host port gets the requests that are meant for Ingresses.
func (c comparison) takenPorts() (all []adminwire.Problem) {
	for _, pods := range c.podsOf {
		for _, pod := range pods {
			for _, port := range schedulerutil.GetHostPorts(pod) {
				node := find(c.Nodes, func(n *corev1.Node) bool { return n.Name == pod.Spec.NodeName })
				if node != nil && !pod.Spec.HostNetwork && port.Protocol == corev1.ProtocolTCP && slices.Contains(c.IngressPorts(node), fmt.Sprint(port.HostPort)) {
					p := c.about("pod", pod, adminwire.Problem{
						What: fmt.Sprintf("has the hostPort %d, so %s serves no Ingress there", port.HostPort, node.Name),
						Do:   "give it an Ingress or another port; or change ingress-http and ingress-https",
					})
					p.ID = adminwire.PeerID(node.Name, fmt.Sprint("port/", port.HostPort))
					all = append(all, p)
				}
			}
		}
	}
	return all
}

// ingresses makes one problem of the faults of each object.
func (c comparison) ingresses() (all []adminwire.Problem) {
	messages, severity := map[owner][]string{}, map[owner]string{}
	for _, f := range c.Faults {
		of := owner{f.Kind, f.Namespace, f.Name}
		if f.Closed {
			severity[of] = adminwire.Critical
		}
		messages[of] = append(messages[of], f.Message)
	}
	for of, said := range messages {
		var obj metav1.Object = &metav1.ObjectMeta{Namespace: of.namespace, Name: of.name}
		if ing := find(c.Ingresses, func(ing *networkingv1.Ingress) bool { return of == owner{"Ingress", ing.Namespace, ing.Name} }); ing != nil {
			obj = ing
		}
		slices.Sort(said)
		all = append(all, c.about(of.kind, obj, adminwire.Problem{
			ID: "served", Severity: severity[of], Patience: settleTime,
			What: "is not served as configured: " + strings.Join(slices.Compact(said), "; "),
		}))
	}
	return all
}

// expiryNotice is how long before its end a certificate is a problem, unless that is more than a quarter of its life:
// what is renewed by itself is so at a third.
const expiryNotice = 14 * 24 * time.Hour

// Certificates names those that clients refuse, or soon will. They are by "namespace/name" of their Secret.
func Certificates(served map[string]*x509.Certificate, now time.Time) (all []adminwire.Problem) {
	for _, name := range slices.Sorted(maps.Keys(served)) {
		cert := served[name]
		p := adminwire.Problem{
			ID: "certificate/" + name, Severity: adminwire.Critical,
			What: fmt.Sprintf("the certificate of Secret %s (%s) ", name, cmp.Or(strings.Join(cert.DNSNames, ", "), cert.Subject.CommonName)),
			Do: "put a new certificate into that Secret. With ACME, the events of its Ingress or Gateway say why renewal fails; " +
				"if cert-manager made it and is gone, annotate the Ingress or Gateway with `ingress.rookery.io/acme=true`",
		}
		switch left := cert.NotAfter.Sub(now); {
		case left < 0:
			p.What += "has expired on " + cert.NotAfter.Local().Format(time.DateTime) + ", and is still served"
		case now.Before(cert.NotBefore):
			p.What += "is served, and not valid before " + cert.NotBefore.Local().Format(time.DateTime)
			p.Patience = busyTime
		case left < min(expiryNotice, cert.NotAfter.Sub(cert.NotBefore)/4):
			p.Severity = adminwire.Warning
			p.What += "expires on " + cert.NotAfter.Local().Format(time.DateTime)
		default:
			continue
		}
		all = append(all, p)
	}
	return all
}
