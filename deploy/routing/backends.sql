-- The backends of each service: those whose checks all pass, and that are not drained.
-- A silent node may only be cut off from Unum. If most of a service's nodes have turned silent in the last ten minutes, they all stay.
WITH silent AS (
  SELECT n.node_type, n.id
  FROM nodes n LEFT JOIN publishers p ON p.node_type = n.node_type AND p.node_id = n.id
  WHERE n.status <> 'up' AND n.status_since > NOW() - INTERVAL 10 MINUTE AND p.has_exited IS NOT TRUE
), candidates AS (
  SELECT c.node_type AS service, c.address, c.status = 'up' AS is_up
  FROM last_known.checks c
  LEFT JOIN drained d ON d.address = c.address
  LEFT JOIN silent s ON s.node_type = c.node_type AND s.id = c.node_id
  WHERE d.address IS NULL AND (c.status = 'up' OR s.id IS NOT NULL)
  GROUP BY c.node_type, c.node_id, c.address, c.status
  HAVING MIN(c.is_passing IS TRUE)
)
SELECT DISTINCT service, address
FROM (SELECT *, AVG(is_up) OVER (PARTITION BY service) AS share_up FROM candidates) c
WHERE is_up OR share_up < 0.5
ORDER BY service, address
