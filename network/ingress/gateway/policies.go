package gateway

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gw "sigs.k8s.io/gateway-api/apis/v1"
)

// BackendTLS is how a BackendTLSPolicy wants a backend to be spoken to.
type BackendTLS struct {
	Refused     bool   // the policy cannot be had, so nobody may be spoken to
	Hostname    string // asked for (SNI), and checked unless there are Names or URIs
	Authorities string // PEM; "": those that the machine trusts
	Names, URIs []string
}

// PolicyStatus is what our part of a BackendTLSPolicy's status is to be.
type PolicyStatus struct {
	Policy    *gw.BackendTLSPolicy
	Ancestors []gw.PolicyAncestorStatus
}

// policy is a BackendTLSPolicy with what became of it.
type policy struct {
	*gw.BackendTLSPolicy
	tls                BackendTLS
	accepted, resolved metav1.Condition
	conflicted         bool
	ancestors          map[Secret]bool // Gateways that lead to what it is for
}

// readPolicies reads them, the one that goes first where several are for the same.
func (o Objects) readPolicies() (all []*policy) {
	sorted := slices.SortedFunc(slices.Values(o.Policies), older)
	for _, spec := range sorted {
		p := &policy{BackendTLSPolicy: spec, ancestors: map[Secret]bool{}}
		o.readPolicy(p)
		if i := slices.IndexFunc(all, func(older *policy) bool { return !older.conflicted && older.overlaps(p) }); i >= 0 {
			p.conflicted = true
			p.accepted = condition(gw.PolicyConditionAccepted, false, gw.PolicyReasonConflicted,
				fmt.Sprintf("the older BackendTLSPolicy %s has the same target, and takes precedence",
					all[i].Name), p.Generation)
		}
		all = append(all, p)
	}
	return all
}

func (p *policy) overlaps(other *policy) bool {
	return p.Namespace == other.Namespace && slices.ContainsFunc(p.Spec.TargetRefs, func(a gw.LocalPolicyTargetReferenceWithSectionName) bool {
		return slices.ContainsFunc(other.Spec.TargetRefs, func(b gw.LocalPolicyTargetReferenceWithSectionName) bool {
			return a.LocalPolicyTargetReference == b.LocalPolicyTargetReference && ptr.Deref(a.SectionName, "") == ptr.Deref(b.SectionName, "")
		})
	})
}

func (o Objects) readPolicy(p *policy) {
	v := p.Spec.Validation
	p.tls.Hostname = string(v.Hostname)
	for _, san := range v.SubjectAltNames {
		if san.Type == gw.HostnameSubjectAltNameType {
			p.tls.Names = append(p.tls.Names, string(san.Hostname))
		} else {
			p.tls.URIs = append(p.tls.URIs, string(san.URI))
		}
	}
	p.accepted = condition(gw.PolicyConditionAccepted, true, gw.PolicyReasonAccepted, "", p.Generation)
	p.resolved = condition(gw.BackendTLSPolicyConditionResolvedRefs, true, gw.BackendTLSPolicyReasonResolvedRefs, "", p.Generation)
	if known := ptr.Deref(v.WellKnownCACertificates, ""); known != "" && known != gw.WellKnownCACertificatesSystem {
		p.tls.Refused = true
		p.accepted = condition(gw.PolicyConditionAccepted, false, gw.PolicyReasonInvalid,
			fmt.Sprintf("wellKnownCACertificates: only %s is supported, not %s",
				gw.WellKnownCACertificatesSystem, known), p.Generation)
	}
	for _, ref := range v.CACertificateRefs {
		reason, err := gw.BackendTLSPolicyReasonInvalidCACertificateRef, error(nil)
		if ref.Group != corev1.GroupName || ref.Kind != "ConfigMap" {
			reason, err = gw.BackendTLSPolicyReasonInvalidKind, fmt.Errorf("CA certificates must be in a ConfigMap, not in a %s",
				ref.Kind)
		} else {
			var pem string
			pem, err = o.Authorities(p.Namespace, string(ref.Name))
			p.tls.Authorities += pem
		}
		if err != nil {
			p.resolved = condition(gw.BackendTLSPolicyConditionResolvedRefs, false, reason, err.Error(), p.Generation)
		}
	}
	if len(v.CACertificateRefs) > 0 && p.tls.Authorities == "" {
		p.tls.Refused = true
		p.accepted = condition(gw.PolicyConditionAccepted, false, gw.BackendTLSPolicyReasonNoValidCACertificate,
			"none of its CA certificates can be loaded",
			p.Generation)
	}
}

// targets tells whether the policy is for a port of a Service; exactly if it names the port.
func (p *policy) targets(namespace, service, port string) (yes, exactly bool) {
	if p.Namespace != namespace {
		return false, false
	}
	for _, ref := range p.Spec.TargetRefs {
		if ref.Group != corev1.GroupName || ref.Kind != "Service" || string(ref.Name) != service {
			continue
		}
		switch ptr.Deref(ref.SectionName, "") {
		case gw.SectionName(port):
			return true, port != ""
		case "":
			yes = true
		}
	}
	return yes, false
}

// policies are those for a backend, and what the one that holds says; nil: none does.
func (o Objects) policies(b Backend) (all []*policy, tls *BackendTLS) {
	if len(o.policy) == 0 {
		return nil, nil
	}
	port := ""
	if svc := o.Service(b.Namespace, b.Service); svc != nil {
		if i := slices.IndexFunc(svc.Spec.Ports, func(p corev1.ServicePort) bool { return p.Port == b.Port }); i >= 0 {
			port = svc.Spec.Ports[i].Name
		}
	}
	named := false
	for _, p := range o.policy {
		yes, exactly := p.targets(b.Namespace, b.Service, port)
		if !yes {
			continue
		}
		all = append(all, p)
		if !p.conflicted && (tls == nil || exactly && !named) {
			tls, named = &p.tls, exactly
		}
	}
	return all, tls
}

// status is for the Gateways that lead to what the policy is for.
func (p *policy) status() PolicyStatus {
	out := PolicyStatus{Policy: p.BackendTLSPolicy}
	for _, at := range slices.SortedFunc(maps.Keys(p.ancestors), func(a, b Secret) int {
		return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name))
	}) {
		ref := gw.ParentReference{Group: ptr.To(gw.Group(gw.GroupName)), Kind: ptr.To(gw.Kind(kindGateway)), Namespace: ptr.To(gw.Namespace(at.Namespace)), Name: gw.ObjectName(at.Name)}
		var before []metav1.Condition
		if i := slices.IndexFunc(p.Status.Ancestors, func(a gw.PolicyAncestorStatus) bool {
			return a.ControllerName == Controller && Same(a.AncestorRef, ref)
		}); i >= 0 {
			before = p.Status.Ancestors[i].Conditions
		}
		out.Ancestors = append(out.Ancestors, gw.PolicyAncestorStatus{AncestorRef: ref, ControllerName: Controller, Conditions: Conditions(before, []metav1.Condition{p.accepted, p.resolved})})
	}
	return out
}
