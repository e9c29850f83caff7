-- The partitions of `given.root`, and the tables among `given.known` that have left it or are leaving.
--
-- `pg_partition_tree` omits a partition whose detachment is pending. The dependency of a table's type has the transaction that
-- created the table. A concurrent detachment leaves a CHECK constraint in the place of the bounds, except for a hash
-- partition; that is not known for versions after 18.
--
-- `ATTACH PARTITION` updates every column of a table, which `CREATE TABLE ... PARTITION OF` writes with the table's type.
--
-- A partition that came and went since `given.horizon` is not known. It shows as a new table with the root's columns, all of
-- which one later transaction has updated. That counts unless another partitioned table could have been its parent.
, tree AS (
  SELECT inhrelid AS member, xmin AS attached, cmin AS command, inhdetachpending AS is_pending
    FROM pg_inherits, given WHERE inhparent = given.root
  UNION ALL SELECT i.inhrelid, i.xmin, i.cmin, i.inhdetachpending OR tree.is_pending
    FROM pg_inherits i JOIN tree ON i.inhparent = tree.member
), alike AS (
  SELECT c.oid, c.relkind, c.reltype FROM pg_class c, given
  WHERE c.oid <> given.root AND NOT c.relispartition AND c.relpersistence <> 't'
    AND EXISTS (SELECT FROM pg_partitioned_table WHERE partrelid = given.root)
    AND (c.relkind = 'p' OR (c.relkind = 'r' AND age(c.xmin) BETWEEN 0 AND age(given.horizon)))
    AND NOT EXISTS (SELECT attname FROM pg_attribute WHERE attrelid = given.root AND attnum > 0 AND NOT attisdropped
      EXCEPT SELECT attname FROM pg_attribute WHERE attrelid = c.oid)
), passing AS (
  SELECT alike.oid FROM alike JOIN pg_depend made ON made.classid = 'pg_type'::regclass AND made.objid = alike.reltype
    AND made.deptype = 'i', given
  WHERE age(made.xmin) BETWEEN 0 AND age(given.horizon) AND NOT EXISTS (SELECT FROM alike WHERE relkind = 'p')
    AND (SELECT count(DISTINCT xmin::text) = 1 AND NOT bool_or(xmin = made.xmin) FROM pg_attribute
      WHERE attrelid = alike.oid AND attnum > 0 AND NOT attisdropped)
), related AS (
  SELECT c.oid, format('%I.%I', n.nspname, c.relname) AS name, c.relkind, c.relpersistence, c.reltoastrelid,
    has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')
      AND NOT row_security_active(c.oid) AS is_readable,
    pg_stat_get_tuples_inserted(c.oid) % 4294967296 AS inserts,
    (SELECT xmin FROM pg_depend WHERE classid = 'pg_type'::regclass AND objid = c.reltype AND deptype = 'i') AS created,
    (SELECT cmin::text::bigint FROM pg_depend WHERE classid = 'pg_type'::regclass AND objid = c.reltype AND deptype = 'i') AS creation
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
  WHERE c.oid IN (SELECT member FROM tree UNION SELECT unnest(known) FROM given UNION SELECT oid FROM passing)
)
SELECT json_build_object(
  'horizon', pg_snapshot_xmin(pg_current_snapshot())::text::numeric % 4294967296,
  'members', (SELECT coalesce(json_agg(json_build_object(
      'oid', oid::bigint, 'name', name, 'attached', attached::text::bigint, 'command', command::text::bigint,
      'inserts', inserts, 'is_pending', is_pending, 'is_new_table', coalesce(created = attached, false),
      'is_made_as_partition', EXISTS (SELECT FROM pg_attribute WHERE attrelid = oid AND attnum > 0
        AND NOT attisdropped AND xmin = created AND cmin::text::bigint <= creation)
    ) ORDER BY age(attached), oid DESC), '[]') FROM tree JOIN related ON oid = member),
  'detached', (SELECT coalesce(json_agg(json_build_object(
      'oid', r.oid::bigint, 'name', name, 'inserts', inserts, 'is_readable', is_readable, 'is_pending', member IS NOT NULL,
      'may_hide_rows', member IS NOT NULL OR relpersistence <> 'p'
        OR current_setting('server_version_num')::int >= 190000
        OR EXISTS (SELECT FROM pg_partitioned_table WHERE partstrat = 'h'
          AND partrelid IN (SELECT given.root UNION SELECT member FROM tree))
        OR EXISTS (SELECT FROM pg_constraint WHERE contype = 'c' AND conrelid = r.oid
          AND conname NOT IN (SELECT conname FROM pg_constraint WHERE conrelid = given.root))
        OR EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = r.reltoastrelid
          AND NOT xmin = created AND age(xmin) BETWEEN 0 AND age(given.horizon))
    ) ORDER BY r.oid), '[]')
    FROM related r LEFT JOIN tree ON member = r.oid, given
    WHERE relkind = 'r' AND (member IS NULL OR is_pending)))
