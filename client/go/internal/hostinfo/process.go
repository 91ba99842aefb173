package hostinfo

import (
	"os"
	"time"

	"github.com/shirou/gopsutil/v4/process"
)

type ownProcess struct {
	handle     *process.Process
	startedAt  time.Time
	cpuSeconds float64
}

func (p *ownProcess) read(row *Row, elapsed time.Duration) {
	if p.handle == nil {
		p.handle = &process.Process{Pid: int32(os.Getpid())}
		if startedMs, err := p.handle.CreateTime(); err == nil {
			p.startedAt = time.UnixMilli(startedMs)
		}
	}
	row.StartedAt = p.startedAt

	// The first reading covers the life of the process, so that a short-lived one reports its usage too.
	if elapsed == 0 && !p.startedAt.IsZero() {
		elapsed = max(time.Since(p.startedAt), ratePeriodMin)
	}
	if times, err := p.handle.Times(); err == nil {
		total := times.User + times.System
		row.ProcessCPU = percent(max(0, total-p.cpuSeconds), elapsed.Seconds())
		p.cpuSeconds = total
	}

	if memory, err := p.handle.MemoryInfo(); err == nil {
		row.ProcessMemory = &memory.RSS
	}
	if threads, err := p.handle.NumThreads(); err == nil {
		row.ProcessThreads = new(uint64(threads))
	}

	// Since Linux 6.2, the directory's size is the number of its entries. A busy server would take long to list them.
	if directory, err := os.Stat("/proc/self/fd"); err == nil && directory.Size() > 0 {
		row.ProcessOpenFiles = new(uint64(directory.Size()))
	} else if files, err := p.handle.NumFDs(); err == nil {
		row.ProcessOpenFiles = new(uint64(files))
	}
}
