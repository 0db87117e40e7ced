package rebalance

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/node/placement"
)

// pressure says of what a node is short, or returns nil. A pod that tolerates the taint would be evicted there again.
// The error reads after the node's name.
func pressure(node *corev1.Node) error {
	if short := placement.Pressure(node); short != "" {
		return fmt.Errorf("has %s", short)
	}
	return nil
}

// startsOn says why the successor of a stopped pod could not start on a node at once, or returns nil.
func (c *cluster) startsOn(site *placement.Site, pod *corev1.Pod, to string) error {
	err := site.Fits(pod, to)
	if err == nil {
		err = pressure(c.nodes[to])
	}
	if err != nil {
		return fmt.Errorf("%s %w", to, err)
	}
	if image, _ := missingImage(pod, c.nodes[to]); image != "" {
		return fmt.Errorf("%s does not have the image %s", to, image)
	}
	return nil
}

// lacks is [Facts.Lacks] of the first of the pods that lacks something.
func (c *cluster) lacks(pods ...*corev1.Pod) error {
	for i := 0; c.Lacks != nil && i < len(pods); i++ {
		if err := c.Lacks(pods[i]); err != nil {
			return err
		}
	}
	return nil
}

// ReturnObstacle says why the pods that use a claim, or share volumes with these, could not start on a node, or
// would lose files. It is nil otherwise. Of the facts it needs only the nodes, pods, claims and volumes.
func ReturnObstacle(f Facts, claim *corev1.PersistentVolumeClaim, to string) error {
	c := index(f)
	_, pods := c.groupOf(claim.Namespace + "/" + claim.Name)
	site := placement.NewSite(c.Nodes, c.pods)
	for _, pod := range pods {
		if err := c.startsOn(site, pod, to); err != nil {
			return fmt.Errorf("pod %s could not start there: %w", pod.Name, err)
		}
		if err := c.losesFiles(pod); err != nil {
			return fmt.Errorf("pod %s stays: %w", pod.Name, err)
		}
		site.Move(pod, to)
	}
	return nil
}
