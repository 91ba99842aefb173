package rows

import "testing"

func TestFieldNamesBecomeSnakeCase(t *testing.T) {
	for name, want := range map[string]string{
		"ID": "id", "StartedAt": "started_at", "HTTPCode": "http_code", "PeerIDs": "peer_ids", "IDsSeen": "ids_seen",
		"LatencyS": "latency_s", "Load15": "load15", "P99Ms": "p99_ms", "Already_Snake": "already_snake",
	} {
		if got := snakeCase(name); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
}
