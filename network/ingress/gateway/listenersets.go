package gateway

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"
	gw "sigs.k8s.io/gateway-api/apis/v1"
)

// Merged is a Gateway with the ListenerSets that it lets in, in the order in which their listeners go first.
type Merged struct {
	*gw.Gateway
	Sets []*gw.ListenerSet
}

// Merge finds the ListenerSets of each Gateway. namespace returns the labels of a Namespace.
func Merge(gateways []*gw.Gateway, sets []*gw.ListenerSet, namespace func(string) map[string]string) (all []Merged) {
	sorted := slices.SortedFunc(slices.Values(sets), func(a, b *gw.ListenerSet) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), strings.Compare(a.Namespace+"/"+a.Name, b.Namespace+"/"+b.Name))
	})
	for _, g := range gateways {
		m := Merged{Gateway: g}
		for _, s := range sorted {
			if ParentOf(s) == (Secret{g.Namespace, g.Name}) && letsIn(g, s.Namespace, namespace) {
				m.Sets = append(m.Sets, s)
			}
		}
		all = append(all, m)
	}
	return all
}

// ParentOf names the Gateway that a ListenerSet is for; the zero value: it is for something else.
func ParentOf(s *gw.ListenerSet) Secret {
	ref := s.Spec.ParentRef
	if ptr.Deref(ref.Group, gw.GroupName) != gw.GroupName || ptr.Deref(ref.Kind, kindGateway) != kindGateway {
		return Secret{}
	}
	return Secret{string(ptr.Deref(ref.Namespace, gw.Namespace(s.Namespace))), string(ref.Name)}
}

// letsIn tells whether a Gateway takes ListenerSets of a namespace. It takes none unless it says so.
func letsIn(g *gw.Gateway, from string, namespace func(string) map[string]string) bool {
	if g.Spec.AllowedListeners == nil || g.Spec.AllowedListeners.Namespaces == nil {
		return false
	}
	allowed := g.Spec.AllowedListeners.Namespaces
	return selects(ptr.Deref(allowed.From, gw.NamespacesFromNone), allowed.Selector, g.Namespace, from, namespace)
}

// selects tells whether what is in the namespace own lets in what is in another one, or in the same.
func selects(from gw.FromNamespaces, selector *metav1.LabelSelector, own, other string, namespace func(string) map[string]string) bool {
	switch from {
	case gw.NamespacesFromAll:
		return true
	case gw.NamespacesFromSame:
		return other == own
	case gw.NamespacesFromSelector:
		s, err := metav1.LabelSelectorAsSelector(selector)
		return err == nil && s.Matches(labels.Set(namespace(other)))
	}
	return false
}

// member is a listener of a Gateway or of one of its ListenerSets.
type member struct {
	gw.Listener
	set      *gw.ListenerSet // nil: it is the Gateway's own
	conflict wrong
}

// members are all listeners, those first that go first. Of the Gateway's own that conflict none is served. One of a ListenerSet
// gives way to all that go first, so nobody takes a port or host name from another by adding a ListenerSet.
func (m Merged) members() (all []member) {
	taken := places{map[gw.PortNumber]gw.ProtocolType{}, map[string]bool{}}
	for _, l := range m.Spec.Listeners {
		all = append(all, member{Listener: l, conflict: conflictAmong(m.Spec.Listeners, l)})
		taken.take(l)
	}
	for _, set := range m.Sets {
		for _, entry := range set.Spec.Listeners {
			next := member{Listener: gw.Listener(entry), set: set}
			if next.conflict = taken.refuse(next.Listener); !next.conflict.is() {
				taken.take(next.Listener)
			}
			all = append(all, next)
		}
	}
	return all
}

func conflict(reason gw.ListenerConditionReason) wrong {
	if reason == gw.ListenerReasonProtocolConflict {
		return wrong{reason, "another listener has the same port with another protocol"}
	}
	return wrong{reason, "another listener has the same port and host name"}
}

// conflictAmong says why a listener cannot be served beside the others of its Gateway.
func conflictAmong(all []gw.Listener, l gw.Listener) (out wrong) {
	for _, other := range all {
		switch {
		case other.Name == l.Name || other.Port != l.Port || protocolProblem(l) != "" || protocolProblem(other) != "":
		case carrier(other.Protocol) != carrier(l.Protocol):
			return conflict(gw.ListenerReasonProtocolConflict)
		case ptr.Deref(other.Hostname, "") == ptr.Deref(l.Hostname, ""):
			out = conflict(gw.ListenerReasonHostnameConflict)
		}
	}
	return out
}

// places are what listeners have taken.
type places struct {
	ports map[gw.PortNumber]gw.ProtocolType // by carrier; "": by several, so that there is no room for anybody
	names map[string]bool
}

func nameAt(l gw.Listener) string { return fmt.Sprintf("%d %s", l.Port, ptr.Deref(l.Hostname, "")) }

// take notes what a listener has, unless it is none that is served.
func (p places) take(l gw.Listener) {
	if protocolProblem(l) != "" {
		return
	}
	by := carrier(l.Protocol)
	if was, ok := p.ports[l.Port]; ok && was != by {
		by = ""
	}
	p.ports[l.Port], p.names[nameAt(l)] = by, true
}

// refuse says why there is no room for a listener; the zero value: there is.
func (p places) refuse(l gw.Listener) wrong {
	by, taken := p.ports[l.Port]
	switch {
	case !taken || l.Protocol == gw.UDPProtocolType:
		return wrong{}
	case by != carrier(l.Protocol):
		return conflict(gw.ListenerReasonProtocolConflict)
	case p.names[nameAt(l)]:
		return conflict(gw.ListenerReasonHostnameConflict)
	}
	return wrong{}
}

// carrier is what a connection of a protocol begins with. Those that begin alike can share a port.
func carrier(p gw.ProtocolType) gw.ProtocolType {
	if p == gw.HTTPSProtocolType {
		return gw.TLSProtocolType
	}
	return p
}

// owner is the Gateway or ListenerSet that has a listener, with its kind.
func (m Merged) owner(l member) (gw.Kind, metav1.Object) {
	if l.set != nil {
		return kindListenerSet, l.set
	}
	return kindGateway, m.Gateway
}

// Certificates tells whether a listener names one.
func (m Merged) Certificates() bool {
	return slices.ContainsFunc(m.members(), func(l member) bool { return l.TLS != nil && len(l.TLS.CertificateRefs) > 0 })
}

// ListenerSetStatus is what a ListenerSet's status is to be.
type ListenerSetStatus struct {
	Set    *gw.ListenerSet
	Status gw.ListenerSetStatus
}

// setStatuses are those of all ListenerSets.
func (o Objects) setStatuses(gateways map[Secret]*gateway) (all []ListenerSetStatus) {
	for _, s := range o.ListenerSets {
		if g := gateways[ParentOf(s)]; g != nil {
			all = append(all, ListenerSetStatus{s, g.setStatus(s, o)})
		} else if !slices.ContainsFunc(s.Status.Conditions, saysWithoutGateway) {
			all = append(all, ListenerSetStatus{s, setStatus(s, gw.ListenerSetReasonParentNotAccepted, gw.ListenerSetReasonParentNotAccepted, "there is no such Gateway")})
		}
	}
	return all
}

// saysWithoutGateway tells whether a condition refuses a ListenerSet for a reason that needs no Gateway to be there. It may be of
// another controller, and two that correct each other would never end.
func saysWithoutGateway(c metav1.Condition) bool {
	return c.Type == string(gw.ListenerSetConditionAccepted) && c.Status == metav1.ConditionFalse &&
		c.Reason != string(gw.ListenerSetReasonNotAllowed) && c.Reason != string(gw.ListenerSetReasonListenersNotValid)
}

// reasonParentNotProgrammed is one of the specification for which the API has no constant.
const reasonParentNotProgrammed gw.ListenerSetConditionReason = "ParentNotProgrammed"

func (g *gateway) setStatus(s *gw.ListenerSet, o Objects) gw.ListenerSetStatus {
	if !slices.Contains(g.Sets, s) {
		return setStatus(s, gw.ListenerSetReasonNotAllowed, gw.ListenerSetReasonNotAllowed, "spec.allowedListeners of "+
			"the Gateway does not allow this ListenerSet")
	}
	if g.refused != (refusal{}) {
		return setStatus(s, gw.ListenerSetReasonParentNotAccepted, reasonParentNotProgrammed, "the Gateway is not accepted: its status says why")
	}
	listeners := g.of(s)
	out := setStatus(s, gw.ListenerSetReasonAccepted, gw.ListenerSetReasonProgrammed, "")
	switch works := working(listeners); {
	case works == 0:
		out = setStatus(s, gw.ListenerSetReasonListenersNotValid, gw.ListenerSetReasonListenersNotValid, "no listener can be served: their own conditions say why")
	case !g.isProgrammed(o):
		out = setStatus(s, gw.ListenerSetReasonAccepted, reasonParentNotProgrammed, "clients do not reach the Gateway: its status says why")
	case !g.opened(listeners):
		out = setStatus(s, gw.ListenerSetReasonAccepted, gw.ListenerSetReasonPending, "no peer has opened the ports yet")
	case works < len(listeners):
		out.Conditions[0].Reason, out.Conditions[0].Message = string(gw.ListenerSetReasonListenersNotValid), "some listeners have problems: their own conditions say which"
	}
	for _, l := range listeners {
		out.Listeners = append(out.Listeners, gw.ListenerEntryStatus(l.status()))
	}
	return out
}

// setStatus is one without listeners. Conditions are true with the reasons Accepted and Programmed.
func setStatus(s *gw.ListenerSet, accepted, programmed gw.ListenerSetConditionReason, message string) gw.ListenerSetStatus {
	is, about := accepted == gw.ListenerSetReasonAccepted, message
	if is {
		about = ""
	}
	return gw.ListenerSetStatus{Conditions: Conditions(s.Status.Conditions, []metav1.Condition{
		condition(gw.ListenerSetConditionAccepted, is, accepted, about, s.Generation),
		condition(gw.ListenerSetConditionProgrammed, programmed == gw.ListenerSetReasonProgrammed, programmed, message, s.Generation),
	})}
}

// attachedSets is how many ListenerSets are accepted; nil: there was never one.
func (g *gateway) attachedSets() *int32 {
	n := int32(0)
	for _, s := range g.Sets {
		if g.refused == (refusal{}) && working(g.of(s)) > 0 {
			n++
		}
	}
	if n == 0 && g.Status.AttachedListenerSets == nil {
		return nil
	}
	return &n
}
