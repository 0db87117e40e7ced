package replica

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

// ClaimsAnnotation of a Deployment has pairs VOLUME=CLAIM, separated by spaces. Where a replica would have that volume
// as an emptyDir, it gets the claim of its [ClaimName] if that exists. A template could name that claim too.
const ClaimsAnnotation = "rookery.io/replica-claims"

// ClaimName is that of the claim of a replica, given that of the first.
func ClaimName(first string, number int) string {
	if number == 1 {
		return first
	}
	return first + "-" + strconv.Itoa(number)
}

// Claims returns the claims of replica 1 by their volumes, as [ClaimsAnnotation] has them. It leaves out what is not the
// name of a claim in the workload's own namespace.
func Claims(workload metav1.Object) map[string]string {
	all := map[string]string{}
	for pair := range strings.FieldsSeq(workload.GetAnnotations()[ClaimsAnnotation]) {
		if volume, claim, _ := strings.Cut(pair, "="); len(validation.IsDNS1123Subdomain(claim)) == 0 {
			all[volume] = claim
		}
	}
	return all
}

// OfClaim returns the number of the workload's replica that gets a claim; 0: none does.
func OfClaim(workload metav1.Object, claim string) int {
	firsts := slices.Collect(maps.Values(Claims(workload)))
	if slices.Contains(firsts, claim) {
		return 1
	}
	n, _ := strconv.Atoi(claim[strings.LastIndex(claim, "-")+1:]) // or 0
	if slices.ContainsFunc(firsts, func(first string) bool { return ClaimName(first, n) == claim }) {
		return n
	}
	return 0
}

// MountClaims gives a new replica those of its own claims that exist.
func MountClaims(pod *v1.Pod, workload metav1.Object, exists func(claim string) (bool, error)) error {
	for volume, first := range Claims(workload) {
		i, claim := indexOf(pod, volume), ClaimName(first, Number(pod))
		if i < 0 || pod.Spec.Volumes[i].EmptyDir == nil {
			continue
		}
		if there, err := exists(claim); err != nil {
			return err
		} else if there {
			pod.Spec.Volumes[i].VolumeSource = v1.VolumeSource{PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}
		}
	}
	return nil
}
