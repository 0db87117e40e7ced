package backup

import "strings"

// Suffix ends the names of backups; that of encrypted ones has Encrypted after it.
const (
	Suffix    = ".tar.zst"
	Encrypted = ".age"
)

// scheduled follows the time in the names of backups that the schedule made.
const scheduled = "-scheduled"

// SeriesKey is the store's key of a word that a cluster gets anew whenever it is restored as a whole. The names of its
// scheduled backups have it, so that peers of the lost cluster, which has the same ID, do not take them for their own.
const SeriesKey = "/rookery/backup-series"

// scheduledIn comes before the Suffix in a series; "" is that of a cluster that was never restored.
func scheduledIn(series string) string { return strings.TrimSuffix(scheduled+"."+series, ".") }

// Name is that of the file. Names of a cluster's backups sort by time.
func (i Info) Name(key *Key) string {
	name := Prefix(i.Cluster) + i.Made.UTC().Format("20060102-150405")
	if i.Scheduled {
		name += scheduledIn(i.Series)
	}
	name += Suffix
	if key != nil {
		name += Encrypted
	}
	return name
}

// Prefix begins the names of a cluster's backups.
func Prefix(cluster string) string { return "rookery-" + cluster + "-" }

// IsOf tells whether a file has the name of a cluster's backup.
func IsOf(cluster, name string) bool {
	return strings.HasPrefix(name, Prefix(cluster)) && (strings.HasSuffix(name, Suffix) || strings.HasSuffix(name, Suffix+Encrypted))
}

// IsScheduled tells whether a file has the name of a backup that a cluster's schedule made, in any series.
func IsScheduled(cluster, name string) bool {
	return IsOf(cluster, name) && strings.Contains(name, scheduled+".")
}

// InSeries tells whether a file has the name of a scheduled backup of i's Cluster and Series.
func (i Info) InSeries(name string) bool {
	return IsOf(i.Cluster, name) && strings.HasSuffix(strings.TrimSuffix(name, Encrypted), scheduledIn(i.Series)+Suffix)
}

// SeriesOf returns the series in the name of a scheduled backup; "": its cluster was never restored, or it is none.
func SeriesOf(name string) string {
	_, series, _ := strings.Cut(strings.TrimSuffix(strings.TrimSuffix(name, Encrypted), Suffix), scheduled+".")
	return series
}

// Old are the names of a cluster's backups that are more than keep, the oldest first. names may have others, which are left alone.
func Old(names []string, cluster string, keep int) []string {
	var ours []string
	for _, name := range names { // sorted by time
		if IsOf(cluster, name) {
			ours = append(ours, name)
		}
	}
	return ours[:max(0, len(ours)-max(1, keep))]
}
