package hostinfo

import (
	"cmp"
	"net"
	"slices"
	"strings"
	"time"

	psnet "github.com/shirou/gopsutil/v4/net"
)

const networkDevices = "/sys/class/net/"

// Virtual devices whose traffic also passes through another device, by their type on Linux or their name elsewhere.
var carriedKinds = []string{
	"bareudp", "bond", "bridge", "geneve", "gre", "gretap", "hsr", "ipvlan", "macvlan", "vlan", "vxlan",
	"wireguard", "wwan", "gif", "stf", "utun",
}

type network struct {
	counted []string
	traffic map[string]psnet.IOCountersStat
}

// classify selects the hardware devices. A container has none, and counts its virtual ones.
func (n *network) classify() {
	devices, _ := psnet.IOCounters(true)
	var hardware, virtual []string
	for _, device := range devices {
		if isHardware(device.Name) {
			hardware = append(hardware, device.Name)
		} else if hasOwnTraffic(device.Name) {
			virtual = append(virtual, device.Name)
		}
	}
	n.counted = hardware
	if len(hardware) == 0 {
		n.counted = virtual
	}
}

func (n *network) read(row *Row, elapsed time.Duration) {
	before := n.traffic
	n.traffic = nil
	devices, err := psnet.IOCounters(true)
	if err != nil {
		return
	}

	n.traffic = map[string]psnet.IOCountersStat{}
	var received, sent float64
	for _, now := range devices {
		if !slices.Contains(n.counted, now.Name) {
			continue
		}
		n.traffic[now.Name] = now
		if old, found := before[now.Name]; found {
			received += float64(now.BytesRecv - min(old.BytesRecv, now.BytesRecv))
			sent += float64(now.BytesSent - min(old.BytesSent, now.BytesSent))
		}
	}

	if before != nil {
		row.NetRecv = rounded(received / elapsed.Seconds())
		row.NetSent = rounded(sent / elapsed.Seconds())
		row.Net = rounded((received + sent) / elapsed.Seconds())
	}
}

func isHardware(name string) bool {
	if exists(networkDevices) {
		return exists(networkDevices + name + "/device")
	}
	return family(name) == "en" || family(name) == "eth"
}

func hasOwnTraffic(name string) bool {
	directory := networkDevices + name
	kind := cmp.Or(valueOf(readText(directory+"/uevent"), "DEVTYPE="), family(name))
	isLoopback := family(name) == "lo" || strings.HasPrefix(name, "Loopback")
	isStacked := exists(directory+"/bridge") || exists(directory+"/master") || exists(directory+"/tun_flags")
	return !isLoopback && !isStacked && !slices.Contains(carriedKinds, kind)
}

func family(name string) string {
	return strings.TrimRight(name, "0123456789")
}

// IP returns the host's address: preferably an IPv4 address of the default route's device, and at worst loopback.
func IP() string {
	var addresses []net.Addr
	if device, err := net.InterfaceByName(defaultRouteDevice(readText("/proc/net/route"))); err == nil {
		addresses, _ = device.Addrs()
	}
	others, _ := net.InterfaceAddrs()

	fallback := ""
	for _, address := range append(addresses, others...) {
		network, ok := address.(*net.IPNet)
		if !ok || !network.IP.IsGlobalUnicast() {
			continue
		}
		if network.IP.To4() != nil {
			return network.IP.String()
		}
		fallback = cmp.Or(fallback, network.IP.String())
	}
	return cmp.Or(fallback, "127.0.0.1")
}

func defaultRouteDevice(routes string) string {
	const device, destination, mask = 0, 1, 7
	for line := range strings.Lines(routes) {
		fields := strings.Fields(line)
		if len(fields) > mask && fields[destination] == "00000000" && fields[mask] == "00000000" {
			return fields[device]
		}
	}
	return ""
}
