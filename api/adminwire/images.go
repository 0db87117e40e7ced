package adminwire

// ImageUse is a workload that starts with an image.
type ImageUse struct {
	Workload string `json:"workload"` // namespace/kind/name
	Ref      string `json:"ref"`      // as it names the image
}

// NewerImage is what a workload's tag stands for at its registry, while the workload runs another image.
type NewerImage struct {
	ImageUse
	Digest string `json:"digest"`
	// Waits is why it is not taken, if the workload asks for it.
	Waits string `json:"waits,omitempty"`
}
