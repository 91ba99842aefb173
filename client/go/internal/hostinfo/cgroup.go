package hostinfo

import (
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	cgroupMount = "/sys/fs/cgroup"

	// cgroup v1 reports "unlimited" as a huge number.
	unlimitedFrom = 1 << 62
)

// bounds has the tightest limits between the process's cgroups and the root. Zero means none.
type bounds struct {
	cores float64
	// The CPU time of the group that has the limit, or zero if it is unknown.
	cpuSeconds float64

	memoryBytes, memoryUsedBytes uint64
	pids                         uint64
}

type cgroup struct {
	last bounds
}

// read makes the usage relative to a limit that is below the host's capacity.
func (c *cgroup) read(row *Row, elapsed time.Duration) {
	before, now := c.last, readBounds(readText("/proc/self/cgroup"), cgroupMount)
	c.last = now

	if now.cores > 0 {
		row.CPULimit = rounded(now.cores)
	}
	if now.cpuSeconds > 0 && row.Cores != nil && now.cores < float64(*row.Cores) {
		row.CPU = nil
		if before.cpuSeconds > 0 {
			// A group can briefly exceed its quota.
			quota := now.cores * elapsed.Seconds()
			row.CPU = percent(min(max(0, now.cpuSeconds-before.cpuSeconds), quota), quota)
		}
	}

	if now.memoryBytes > 0 {
		row.MemoryLimit = &now.memoryBytes
		if row.MemoryTotal == nil || now.memoryBytes < *row.MemoryTotal {
			setMemory(row, now.memoryUsedBytes, now.memoryBytes)
		}
	}
	if now.pids > 0 {
		row.PidsLimit = &now.pids
	}
}

// readBounds takes the text of /proc/self/cgroup.
func readBounds(memberships, mount string) (found bounds) {
	groups, isV1 := groupsOf(memberships, mount, "cpu")
	for _, group := range groups {
		cores, seconds := readCPULimit(group, mount, isV1)
		if cores > 0 && (found.cores == 0 || cores < found.cores) {
			found.cores, found.cpuSeconds = cores, seconds
		}
	}

	groups, isV1 = groupsOf(memberships, mount, "memory")
	limitFile, usageFile, cacheKey := "/memory.max", "/memory.current", "inactive_file "
	if isV1 {
		limitFile, usageFile, cacheKey = "/memory.limit_in_bytes", "/memory.usage_in_bytes", "total_inactive_file "
	}
	for _, group := range groups {
		if limit := number(readText(group + limitFile)); isTighter(limit, found.memoryBytes) {
			usage := number(readText(group + usageFile))
			cache := number(valueOf(readText(group+"/memory.stat"), cacheKey))
			found.memoryBytes, found.memoryUsedBytes = limit, usage-min(cache, usage)
		}
	}

	groups, _ = groupsOf(memberships, mount, "pids")
	for _, group := range groups {
		if limit := number(readText(group + "/pids.max")); isTighter(limit, found.pids) {
			found.pids = limit
		}
	}
	return found
}

// groupsOf returns the directories of a controller's groups, from the process's own to the root.
func groupsOf(memberships, mount, controller string) (groups []string, isV1 bool) {
	own, root := "", mount
	for line := range strings.SplitSeq(memberships, "\n") {
		fields := strings.SplitN(line, ":", 3)
		if len(fields) < 3 {
			continue
		}
		if slices.Contains(strings.Split(fields[1], ","), controller) {
			own, root, isV1 = fields[2], mount+"/"+controller, true
			break
		}
		if fields[1] == "" {
			own = fields[2]
		}
	}
	if own == "" {
		return nil, false
	}

	for group := path.Clean("/" + own); group != "/"; group = path.Dir(group) {
		groups = append(groups, root+group)
	}
	return append(groups, root), isV1
}

func readCPULimit(group, mount string, isV1 bool) (cores, usedSeconds float64) {
	if isV1 {
		quota := number(readText(group + "/cpu.cfs_quota_us"))
		if quota == 0 {
			return 0, 0
		}
		period := number(readText(group + "/cpu.cfs_period_us"))
		accounted := mount + "/cpuacct" + strings.TrimPrefix(group, mount+"/cpu")
		return ratio(quota, period), float64(number(readText(accounted+"/cpuacct.usage"))) / 1e9
	}

	quota, period, _ := strings.Cut(readText(group+"/cpu.max"), " ")
	if number(quota) == 0 {
		return 0, 0
	}
	usedUs := number(valueOf(readText(group+"/cpu.stat"), "usage_usec "))
	return ratio(number(quota), number(period)), float64(usedUs) / 1e6
}

func ratio(quota, period uint64) float64 {
	if period == 0 {
		return 0
	}
	return float64(quota) / float64(period)
}

func isTighter(limit, known uint64) bool {
	return limit > 0 && (known == 0 || limit < known)
}

// number returns zero for "max", -1 and a missing file.
func number(text string) uint64 {
	value, err := strconv.ParseUint(text, 10, 64)
	if err != nil || value >= unlimitedFrom {
		return 0
	}
	return value
}
