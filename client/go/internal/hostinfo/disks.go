package hostinfo

import (
	"slices"
	"strings"

	"github.com/shirou/gopsutil/v4/disk"
)

var (
	imageTypes = []string{"cramfs", "erofs", "iso9660", "squashfs", "udf"}

	// Prefixes of the file systems for which another host or process answers.
	remoteTypes = []string{
		"9p", "afs", "ceph", "cifs", "fuse", "gfs2", "glusterfs", "lustre", "nfs", "ocfs2", "smb", "virtiofs",
	}
)

type disks struct {
	mounts []disk.PartitionStat
}

// list selects one mount of each local disk that can be measured without waiting for another host or process.
func (d *disks) list() {
	all, _ := disk.Partitions(true)
	var remote []string
	for _, mount := range all {
		if hasAnyPrefix(mount.Fstype, remoteTypes) && mount.Mountpoint != "/" {
			remote = append(remote, mount.Mountpoint+"/")
		}
	}

	local, _ := disk.Partitions(false)
	slices.SortStableFunc(local, func(a, b disk.PartitionStat) int { return len(a.Mountpoint) - len(b.Mountpoint) })
	d.mounts = nil
	for _, mount := range local {
		isImage := slices.Contains(imageTypes, mount.Fstype) || strings.HasPrefix(mount.Device, "/dev/loop")
		isListed := slices.ContainsFunc(d.mounts, func(other disk.PartitionStat) bool { return other.Device == mount.Device })
		if !isImage && !isListed && !hasAnyPrefix(mount.Mountpoint+"/", remote) {
			d.mounts = append(d.mounts, mount)
		}
	}
}

func (d *disks) read(row *Row) {
	var total, used, free uint64
	var seen []string
	for _, mount := range d.mounts {
		usage, err := disk.Usage(mount.Mountpoint)
		if err != nil {
			continue
		}
		used += usage.Used

		// The datasets of a ZFS pool share its free space.
		storage := mount.Device
		if mount.Fstype == "zfs" {
			storage, _, _ = strings.Cut(storage, "/")
		}
		if slices.Contains(seen, storage) {
			total += usage.Used
			continue
		}
		seen = append(seen, storage)
		total += usage.Total
		free += usage.Free
	}

	if total > 0 {
		row.DiskTotal, row.DiskUsed = &total, &used
		row.Disk = percent(float64(used), float64(used+free))
	}
}

func hasAnyPrefix(text string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
}
