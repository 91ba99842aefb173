// Package hostinfo measures the host and the process for the table node_info. A column that the system lacks or
// hides stays nil, so the errors of single readings are dropped.
package hostinfo

import (
	"math"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/shirou/gopsutil/v4/cpu"
	"github.com/shirou/gopsutil/v4/host"
	"github.com/shirou/gopsutil/v4/load"
	"github.com/shirou/gopsutil/v4/mem"
)

const (
	// Rates over a shorter time are noise.
	ratePeriodMin = 200 * time.Millisecond

	// How often the disks are listed and the network devices classified again.
	devicesInterval = time.Minute
)

// Row has the columns of node_info, which docs/reference/TABLES.md describes.
type Row struct {
	NodeType, ID, IP, Version string

	Hostname, OS, Kernel, Arch *string
	Cores, PhysicalCores       *uint64
	BootedAt, StartedAt        time.Time
	UptimeS                    *uint64

	CPU, CPUIowait, CPULimit *float64
	Load1, Load5, Load15     *float64

	Memory                               *float64
	MemoryTotal, MemoryUsed, MemoryLimit *uint64
	SwapTotal, SwapUsed                  *uint64

	Disk                *float64
	DiskTotal, DiskUsed *uint64

	Net, NetRecv, NetSent *float64

	PidsLimit                                       *uint64
	ProcessCPU                                      *float64
	ProcessMemory, ProcessOpenFiles, ProcessThreads *uint64
}

// Collector measures rates since its previous reading. The zero value is ready. It is not safe for concurrent use.
type Collector struct {
	facts    Row
	last     Row
	readAt   time.Time
	listedAt time.Time

	cpuTimes *cpu.TimesStat
	network  network
	disks    disks
	process  ownProcess
	cgroup   cgroup
}

// Read returns all columns except the node's identity.
func (c *Collector) Read() Row {
	now := time.Now()
	var elapsed time.Duration
	if c.readAt.IsZero() {
		c.facts = readFacts()
	} else if elapsed = now.Sub(c.readAt); elapsed < ratePeriodMin {
		return c.last
	}
	if now.Sub(c.listedAt) >= devicesInterval {
		c.listedAt = now
		c.network.classify()
		c.disks.list()
	}

	row := c.facts
	if !row.BootedAt.IsZero() {
		row.UptimeS = new(uint64(max(0, now.Sub(row.BootedAt).Seconds())))
	}
	c.readCPU(&row)
	readMemory(&row)
	c.network.read(&row, elapsed)
	c.disks.read(&row)
	c.process.read(&row, elapsed)
	c.cgroup.read(&row, elapsed)

	c.last = row
	c.readAt = now
	return row
}

func readFacts() Row {
	facts := Row{
		Hostname: known(os.Hostname()),
		Kernel:   known(host.KernelVersion()),
		Arch:     known(host.KernelArch()),
		OS:       new(osName()),
	}
	if cores, err := cpu.Counts(true); err == nil && cores > 0 {
		facts.Cores = new(uint64(cores))
	}
	if cores, err := cpu.Counts(false); err == nil && cores > 0 {
		facts.PhysicalCores = new(uint64(cores))
	}
	if seconds, err := host.BootTime(); err == nil {
		facts.BootedAt = time.Unix(int64(seconds), 0)
	}
	return facts
}

// osName avoids gopsutil's function, which can run other programs.
func osName() string {
	if runtime.GOOS != "linux" {
		return runtime.GOOS
	}
	release := readText("/etc/os-release")
	name := strings.Trim(valueOf(release, "NAME="), `"`)
	if name == "" {
		return "Linux"
	}
	return "Linux (" + strings.TrimSpace(name+" "+strings.Trim(valueOf(release, "VERSION_ID="), `"`)) + ")"
}

// readCPU avoids cpu.Percent, whose state the program may use too.
func (c *Collector) readCPU(row *Row) {
	// On Windows, gopsutil would start a goroutine that never ends.
	if runtime.GOOS != "windows" {
		if average, err := load.Avg(); err == nil {
			row.Load1, row.Load5, row.Load15 = &average.Load1, &average.Load5, &average.Load15
		}
	}

	times, err := cpu.Times(false)
	if err != nil || len(times) == 0 {
		return
	}
	before, now := c.cpuTimes, &times[0]
	c.cpuTimes = now
	if before == nil {
		return
	}

	busySeconds := func(t *cpu.TimesStat) float64 { return t.User + t.Nice + t.System + t.Irq + t.Softirq + t.Steal }
	busy := max(0, busySeconds(now)-busySeconds(before))
	iowait := max(0, now.Iowait-before.Iowait)
	total := busy + iowait + max(0, now.Idle-before.Idle)
	row.CPU = percent(busy, total)
	if runtime.GOOS == "linux" {
		row.CPUIowait = percent(iowait, total)
	}
}

func readMemory(row *Row) {
	memory, err := mem.VirtualMemory()
	if err != nil {
		return
	}
	setMemory(row, memory.Total-min(memory.Available, memory.Total), memory.Total)

	if runtime.GOOS == "linux" {
		row.SwapTotal = new(memory.SwapTotal)
		row.SwapUsed = new(memory.SwapTotal - min(memory.SwapFree, memory.SwapTotal))
	} else if swap, err := mem.SwapMemory(); err == nil {
		row.SwapTotal, row.SwapUsed = &swap.Total, &swap.Used
	}
}

func setMemory(row *Row, used, total uint64) {
	row.MemoryUsed, row.MemoryTotal = &used, &total
	row.Memory = percent(float64(used), float64(total))
}

func known[T any](value T, err error) *T {
	if err != nil {
		return nil
	}
	return &value
}

func percent(part, whole float64) *float64 {
	if whole <= 0 {
		return nil
	}
	return rounded(100 * part / whole)
}

func rounded(value float64) *float64 {
	return new(math.Round(100*value) / 100)
}

// readText returns "" for a file that the system lacks or hides.
func readText(path string) string {
	contents, _ := os.ReadFile(path)
	return strings.TrimSpace(string(contents))
}

// valueOf returns the rest of the first line with this prefix.
func valueOf(text, prefix string) string {
	for line := range strings.Lines(text) {
		if value, found := strings.CutPrefix(line, prefix); found {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
