package unum

import (
	"log/slog"
	"maps"
	"sync"
)

// SettingsOrigin is where a node's settings have their values from.
type SettingsOrigin string

const (
	// OriginDefaults means that neither the cluster nor a file has provided values, or that there are no settings.
	OriginDefaults SettingsOrigin = "defaults"
	// OriginFile means the settings file, whose values may be outdated.
	OriginFile SettingsOrigin = "file"
	// OriginCluster means the cluster. This stays so during a later outage.
	OriginCluster SettingsOrigin = "cluster"
	// OriginIncomplete means the cluster, but a secret was not encrypted for this node. SettingErrors names it.
	OriginIncomplete SettingsOrigin = "incomplete"
)

// Status has the outcome of a node's latest push, and its current problems.
type Status struct {
	// Revision is that of the latest successful push, or 0 before the first.
	Revision uint64
	// Err is why the latest push failed. It is an *Error. The node keeps trying until it is closed.
	Err error
	// TableErrors has the causes for the tables that the latest successful push left out.
	TableErrors map[string]error

	SettingsOrigin SettingsOrigin
	// SettingErrors has the causes for the settings that did not take their newest value.
	SettingErrors map[string]error
	// SettingsFileErr is why the settings file could not be read or written.
	SettingsFileErr error

	// CertificateErr is why changed certificate files could not be loaded. The earlier ones stay in use.
	CertificateErr error
}

// IsPublishing reports whether the node is running and its latest push was committed.
func (s Status) IsPublishing() bool {
	return s.Revision > 0 && s.Err == nil
}

// statusBoard holds the status, and logs each problem when it begins and when it ends.
type statusBoard struct {
	log *slog.Logger

	mu     sync.Mutex
	status Status
}

func (b *statusBoard) get() Status {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.copyLocked()
}

func (b *statusBoard) copyLocked() Status {
	status := b.status
	status.TableErrors = maps.Clone(status.TableErrors)
	status.SettingErrors = maps.Clone(status.SettingErrors)
	return status
}

func (b *statusBoard) update(change func(*Status)) {
	b.mu.Lock()
	before := b.copyLocked()
	change(&b.status)
	after := b.copyLocked()
	b.mu.Unlock()

	// A log handler can block, so this needs no lock.
	b.logChanges(before, after)
}

// logChanges gives the end of a problem the level of its start, or a log of warnings would show one that never ends.
func (b *statusBoard) logChanges(before, after Status) {
	isSameOutage := isOutage(before.Err) && isOutage(after.Err)
	if after.Err != nil && !isSameOutage && !hasCode(before.Err, asError(after.Err).Code) {
		b.log.Warn("cannot push; retrying in the background", "error", after.Err)
	}
	if before.Err != nil && after.Err == nil {
		b.log.Warn("pushes succeed again")
	}

	for table, err := range after.TableErrors {
		if before.TableErrors[table] == nil {
			b.log.Warn("cannot publish a table", "table", table, "error", err)
		}
	}
	for table := range before.TableErrors {
		if after.TableErrors[table] == nil {
			b.log.Warn("table is published again", "table", table)
		}
	}
	for key, err := range after.SettingErrors {
		if known := before.SettingErrors[key]; known == nil || known.Error() != err.Error() {
			b.log.Warn("cannot change a setting", "key", key, "error", err)
		}
	}

	b.logProblem(before.SettingsFileErr, after.SettingsFileErr,
		"continuing without the settings file", "the settings file is current again")
	b.logProblem(before.CertificateErr, after.CertificateErr,
		"cannot reload the certificates; keeping the current ones", "certificates are valid again")
}

func (b *statusBoard) logProblem(before, after error, begins, ends string) {
	if before == nil && after != nil {
		b.log.Warn(begins, "error", after)
	}
	if before != nil && after == nil {
		b.log.Warn(ends)
	}
}
