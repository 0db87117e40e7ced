// Package compose tests `rookery compose` on real peers. The tests share one cluster of three peers, and each has
// projects of its own. testdata has projects whose containers must see the same as under Docker Compose.
package compose
