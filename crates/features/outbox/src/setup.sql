-- It reads the table `given`, and only catalogs that every role may read. `to_jsonb` reaches columns that older versions lack,
-- and `pg_depend` the schemas of a publication.
--
-- `SET LOGGED` gives a table a new TOAST table, which `TRUNCATE`, `CLUSTER` and `VACUUM FULL` keep. Without one, only the
-- file shows a rewrite. A table that a publication names itself cannot be unlogged.
SELECT json_build_object(
  'server', json_build_object(
    'version', current_setting('server_version_num')::int,
    'wal_level', current_setting('wal_level'),
    'wal_senders_max', current_setting('max_wal_senders')::int,
    'free_slots', current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots),
    'is_standby', pg_is_in_recovery(),
    'wal_end', CASE WHEN pg_is_in_recovery() THEN 0 ELSE pg_current_wal_flush_lsn() - '0/0' END,
    'is_read_only', current_setting('default_transaction_read_only')::bool,
    'sender_timeout_ms', (SELECT setting::bigint FROM pg_settings WHERE name = 'wal_sender_timeout'),
    'database', (SELECT oid::bigint FROM pg_database WHERE datname = current_database()),
    'user', quote_ident(current_user),
    'slots', (SELECT coalesce(json_object_agg(slot_name, active), '{}') FROM pg_replication_slots
      WHERE database = current_database()),
    'replicas', (SELECT json_build_object(
        'has_standby', EXISTS (SELECT FROM pg_replication_slots WHERE slot_type = 'physical')
          OR EXISTS (SELECT FROM pg_stat_replication JOIN pg_stat_activity USING (pid) WHERE datid IS NULL),
        'synchronous_names', current_setting('synchronous_standby_names'),
        'may_emit', (SELECT bool_and(has_function_privilege(oid, 'EXECUTE')) FROM pg_proc
          WHERE proname = 'pg_logical_emit_message' AND proargtypes[2] = 'text'::regtype),
        'has_synchronized_slots', count(*) > 0,
        'synchronized_end', min((SELECT restart_lsn - '0/0' FROM pg_replication_slots WHERE slot_name = listed[1])),
        'absent_slots', coalesce(json_agg(listed[1]) FILTER (WHERE NOT EXISTS (SELECT FROM pg_replication_slots
          WHERE slot_name = listed[1] AND slot_type = 'physical' AND active)), '[]'))
      FROM regexp_matches(lower(current_setting('synchronized_standby_slots', true)), '[a-z0-9_]+', 'g') AS listed)),
  'table', (SELECT json_build_object(
      'oid', c.oid::bigint,
      'name', format('%I.%I', n.nspname, c.relname),
      'is_table', c.relkind IN ('r', 'p'),
      -- A column of a partition key depends on its own table, also from inside an expression.
      'partitioning', CASE WHEN c.relkind = 'p' THEN json_build_object(
        'key', ARRAY(SELECT DISTINCT attname FROM pg_partition_tree(c.oid) tree
          JOIN pg_depend ON classid = 'pg_class'::regclass AND objid = tree.relid AND refobjid = objid AND deptype = 'i'
          JOIN pg_attribute ON attrelid = objid AND attnum = objsubid WHERE NOT tree.isleaf ORDER BY 1),
        'identifies_rows', NOT EXISTS (SELECT FROM pg_partition_tree(c.oid) tree JOIN pg_class part ON part.oid = tree.relid
          WHERE part.relkind = 'r' AND part.relreplident <> 'f' AND NOT EXISTS (
            SELECT FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey)
            WHERE indrelid = part.oid AND attname = given.id_column AND indimmediate
              AND CASE part.relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END)),
        'has_id_in_key', EXISTS (SELECT FROM pg_constraint JOIN pg_attribute ON attrelid = conrelid AND attnum = ANY (conkey)
          WHERE conrelid = c.oid AND contype = 'p' AND NOT condeferrable AND attname = given.id_column)) END,
      'is_logged', c.relpersistence = 'p' AND NOT EXISTS (
        SELECT FROM pg_partition_tree(c.oid) tree JOIN pg_class part ON part.oid = tree.relid
        WHERE part.relpersistence <> 'p' OR part.relkind = 'f'),
      'has_heirs', c.relkind = 'r' AND EXISTS (SELECT FROM pg_inherits WHERE inhparent = c.oid),
      'has_row_security', row_security_active(c.oid),
      'may_select', has_table_privilege(c.oid, 'SELECT'),
      'may_delete', has_table_privilege(c.oid, 'DELETE'),
      'may_publish', pg_has_role(c.relowner, 'USAGE') AND has_database_privilege(current_database(), 'CREATE'),
      'columns', (SELECT coalesce(json_agg(json_build_object(
          'name', attname,
          'type_oid', (SELECT CASE WHEN t.typoutput = 'byteaout'::regproc THEN 'bytea'::regtype::oid ELSE t.oid END::bigint
            FROM pg_type t WHERE t.oid = atttypid),
          'type_name', format_type(atttypid, atttypmod),
          'is_key', EXISTS (SELECT FROM pg_constraint
            WHERE conrelid = c.oid AND contype = 'p' AND attnum = ANY (conkey))) ORDER BY attnum), '[]')
        FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = ''))
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = given.relation),
  'publication', (SELECT json_build_object(
      'has_inserts', p.pubinsert,
      'has_deletions', p.pubdelete,
      'versions', concat_ws(' ', p.oid, p.xmin, (
        WITH lineage AS (SELECT given.relation AS member UNION SELECT relid::oid FROM pg_partition_ancestors(given.relation))
        SELECT string_agg(version, ' ' ORDER BY version COLLATE "C") FROM (
          SELECT concat(r.oid, ':', r.xmin) FROM pg_publication_rel r JOIN lineage ON r.prrelid = member WHERE r.prpubid = p.oid
          UNION ALL SELECT i.xmin::text FROM pg_inherits i JOIN lineage ON i.inhrelid = member
          UNION ALL SELECT concat(listed.objid, ':', home.xmin) FROM pg_depend listing
            JOIN pg_depend listed ON listed.classid = listing.classid AND listed.objid = listing.objid
            JOIN pg_depend home ON home.refclassid = listed.refclassid AND home.refobjid = listed.refobjid
            JOIN lineage ON home.classid = 'pg_class'::regclass AND home.objid = member
            WHERE listing.refclassid = 'pg_publication'::regclass AND listing.refobjid = p.oid
              AND listed.refclassid = 'pg_namespace'::regclass) versions (version))),
      'rewritten', coalesce((SELECT made::text::bigint FROM (
          SELECT coalesce(toast.xmin, CASE WHEN part.relfilenode <> part.oid THEN part.xmin END), parent.xmin
          FROM pg_class part LEFT JOIN pg_inherits parent ON parent.inhrelid = part.oid
          LEFT JOIN pg_depend toast ON toast.classid = 'pg_class'::regclass AND toast.objid = part.reltoastrelid
          WHERE part.relkind = 'r'
            AND part.oid IN (SELECT given.relation UNION SELECT relid::oid FROM pg_partition_tree(given.relation))
            AND NOT EXISTS (SELECT FROM pg_publication_rel WHERE prpubid = p.oid AND prrelid = part.oid)
        ) parts (made, attached)
        WHERE age(made) >= 0 AND (attached IS NULL OR age(attached) NOT BETWEEN 0 AND age(made))
        ORDER BY age(made) LIMIT 1), 0),
      'entry', (SELECT to_jsonb(t) FROM pg_publication_tables t
        JOIN pg_namespace n ON n.nspname = t.schemaname
        JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = t.tablename
        WHERE t.pubname = p.pubname AND c.oid = given.relation))
    FROM pg_publication p WHERE p.pubname = given.publication),
  'slot', (SELECT json_build_object(
      'is_suitable', coalesce(s.plugin = 'pgoutput' AND s.database = current_database(), false),
      'is_invalid', coalesce(s.wal_status = 'lost', false) OR to_jsonb(s) ->> 'invalidation_reason' IS NOT NULL,
      'is_failover', coalesce((to_jsonb(s) ->> 'failover')::bool, false),
      'confirmed', coalesce(s.confirmed_flush_lsn - '0/0', 0),
      'restart', s.restart_lsn - '0/0',
      'room_bytes', s.safe_wal_size,
      'reader', s.active_pid,
      'is_read_by_relay', EXISTS (SELECT FROM pg_stat_activity
        WHERE pid = s.active_pid AND application_name = given.application))
    FROM pg_replication_slots s WHERE s.slot_name = given.slot))
FROM given
