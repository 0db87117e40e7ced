package dockerapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/api/replica/containernames"
	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
)

// labelPrefix begins the labels that Docker Compose gives a container.
const labelPrefix = "com.docker.compose."

// workloadOf is the same for a workload of a project, its pods and its Services.
func workloadOf(o metav1.ObjectMeta) string {
	return o.Namespace + "/" + o.Labels[compose.ServiceLabel]
}

// instances are the containers for a view, the oldest first. Those of a project are named as by `rookery compose ps`.
func (o *objects) instances(v *view, log *slog.Logger) (all []*instance) {
	pods, owners := map[string][]*v1.Pod{}, map[string]metav1.ObjectMeta{}
	for i, pod := range o.pods.Items {
		if pod.Labels[compose.ProjectLabel] != "" {
			pods[workloadOf(pod.ObjectMeta)] = append(pods[workloadOf(pod.ObjectMeta)], &o.pods.Items[i])
			continue
		}
		for _, spec := range pod.Spec.Containers {
			all = append(all, newInstance(&o.pods.Items[i], spec))
		}
	}
	for i, kind := range []string{"Deployment", "DaemonSet", "Job"} {
		for _, w := range o.workloads[i].Items {
			key := workloadOf(w.ObjectMeta)
			if owners[key] = w.ObjectMeta; len(pods[key]) == 0 && !w.hasNoReplicas() {
				pods[key] = o.standIns(w, kind)
			}
		}
	}
	for key, siblings := range pods {
		for _, r := range replica.Of(siblings) {
			owner, found := owners[key]
			if !found {
				owner = r.Pod.ObjectMeta // that of `run` describes itself
			}
			for _, spec := range r.Pod.Spec.Containers {
				c := newInstance(r.Pod, spec)
				c.publish(o.services.Items)
				if err := c.describe(o.record(r.Pod.Namespace), owner.Annotations, r); err != nil {
					log.Warn("an annotation is damaged: run `rookery compose up`", "workload", key, "err", err)
				}
				all = append(all, c)
			}
		}
	}
	for _, c := range all {
		c.view, c.Names = v, []string{"/" + c.name}
		c.join(all)
	}
	slices.SortFunc(all, func(a, b *instance) int {
		return cmp.Or(cmp.Compare(a.Created, b.Created), cmp.Compare(a.name, b.name))
	})
	return all
}

// join gives the container of a guest the networks of its owner, by which a proxy finds it.
func (c *instance) join(all []*instance) {
	if !podoptions.IsGuest(c.pod) {
		return
	}
	for _, owner := range all {
		if podoptions.Joins(c.pod, owner.pod) && owner.spec.Name == owner.pod.Spec.Containers[0].Name {
			c.HostConfig.NetworkMode, c.NetworkSettings = "container:"+owner.ID, owner.NetworkSettings
		}
	}
}

// hasNoReplicas tells whether the files give a Deployment none, as opposed to one that is not started.
func (w workload) hasNoReplicas() bool {
	var described struct{ Replicas *int }
	return w.Spec.Replicas != nil && json.Unmarshal([]byte(w.Annotations[containernames.Annotation]), &described) == nil &&
		described.Replicas != nil && *described.Replicas == 0
}

// standIns are the pods of a workload that has none, with the IDs that its replicas will have.
func (o *objects) standIns(w workload, kind string) (all []*v1.Pod) {
	const revision = "deployment.kubernetes.io/revision"
	lineage := cmp.Or(w.Spec.Template.Annotations[replica.LineageAnnotation], string(w.UID))
	for _, set := range o.sets.Items {
		if metav1.IsControlledBy(&set, &w) && set.Annotations[revision] == w.Annotations[revision] {
			lineage = string(set.UID)
		}
	}
	for n := 1; n <= min(max(int(containernames.Replicas(&w)), 1), mostStandIns); n++ {
		pod := w.standIn(kind)
		pod.Annotations = maps.Clone(pod.Annotations)
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, replica.NumberAnnotation, strconv.Itoa(n))
		pod.Annotations[replica.LineageAnnotation] = lineage + replica.Renewal(&w, n)
		all = append(all, pod)
	}
	return all
}

// mostStandIns bounds what an annotation can make a view cost.
const mostStandIns = 100

// standIn is a pod without a name, for a workload that has none. It is pending unless the workload has run.
func (w workload) standIn(kind string) *v1.Pod {
	pod := &v1.Pod{ObjectMeta: w.Spec.Template.ObjectMeta, Spec: w.Spec.Template.Spec}
	pod.Name, pod.Namespace, pod.UID, pod.CreationTimestamp = "", w.Namespace, w.UID, w.CreationTimestamp
	pod.OwnerReferences = []metav1.OwnerReference{{Kind: kind, Name: w.Name, UID: w.UID, Controller: new(true)}}
	if w.Annotations[keptlayers.Annotation] == "" && w.Status.StartTime == nil {
		pod.Status.Phase = v1.PodPending
	}
	return pod
}

// record is the data of that of a namespace's project; nil if it has none.
func (o *objects) record(namespace string) map[string]string {
	for _, record := range o.records.Items {
		if record.Namespace == namespace {
			return record.Data
		}
	}
	return nil
}

// publish adds the published ports of the container's pod; of a range, the first.
func (c *instance) publish(services []v1.Service) {
	for _, svc := range services {
		if !published.Is(&svc) || workloadOf(svc.ObjectMeta) != workloadOf(c.pod.ObjectMeta) {
			continue
		}
		addr, _ := netip.ParseAddr(svc.Annotations[published.AddressAnnotation]) // none: all addresses
		for _, p := range svc.Spec.Ports {
			c.Ports = append(c.Ports, container.PortSummary{
				IP: cmp.Or(addr, netip.IPv4Unspecified()), PublicPort: uint16(p.Port), PrivatePort: uint16(p.TargetPort.IntVal),
				Type: strings.ToLower(string(p.Protocol)),
			})
		}
	}
}

// member is a service in [containernames.Annotation].
type member struct{ Service, Container, ContainerName, ConfigHash string }

// describe gives the container the ID, name, labels and exposed ports that it has under Docker Compose.
func (c *instance) describe(record, ofWorkload map[string]string, r replica.Replica) error {
	var (
		described struct{ Services []member }
		exposed   map[string][]uint16
		labels    map[string]map[string]string
	)
	read := func(text string, into any) error { return json.Unmarshal([]byte(cmp.Or(text, "{}")), into) }
	err := errors.Join(read(ofWorkload[containernames.Annotation], &described),
		read(ofWorkload[compose.ExposedAnnotation], &exposed), read(c.pod.Annotations[compose.LabelsAnnotation], &labels))
	m, project := member{Service: c.spec.Name}, cmp.Or(record[compose.RecordProjectKey], c.pod.Namespace)
	if i := slices.IndexFunc(described.Services, func(m member) bool { return m.Container == c.spec.Name }); i >= 0 {
		m = described.Services[i]
	}
	c.ID, c.name = r.ID(c.spec.Name), r.Name(c.spec.Name, containernames.Name(project, m.Service, m.ContainerName, r.Number))
	for key, value := range c.pod.Annotations {
		if !strings.Contains(key, "rookery.io/") && !strings.Contains(key, "kubernetes.io/") { // these may have variables
			c.Labels[key] = value
		}
	}
	maps.Copy(c.Labels, labels[m.Service])
	oneOff := "False"
	if c.pod.Labels["compose.rookery.io/one-off"] != "" {
		oneOff = "True"
	}
	for key, value := range map[string]string{
		"project": project, "service": m.Service, "container-number": strconv.Itoa(r.Number), "oneoff": oneOff,
		"version": composeVersion, "config-hash": m.ConfigHash, "project.working_dir": record["directory"],
		"project.config_files": strings.ReplaceAll(record["files"], "\n", ","),
	} {
		c.Labels[labelPrefix+key] = value
	}
	for _, port := range exposed[c.spec.Name] {
		if !slices.ContainsFunc(c.Ports, func(p container.PortSummary) bool { return p.PrivatePort == port && p.Type == "tcp" }) {
			c.Ports = append(c.Ports, container.PortSummary{PrivatePort: port, Type: "tcp"})
		}
	}
	return err
}
