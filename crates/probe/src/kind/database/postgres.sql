SELECT concat_ws('|',
  pg_has_role('pg_read_all_stats', 'USAGE'),
  -- A read-only default counts only if it is the server's, and not that of the check's user or database.
  pg_is_in_recovery() OR current_setting('default_transaction_read_only')::bool AND EXISTS (SELECT FROM pg_settings
    WHERE name = 'default_transaction_read_only' AND source IN ('configuration file', 'command line', 'global')),
  -- Milliseconds of lag; empty unless the standby streams. An idle primary leaves nothing to replay.
  coalesce((SELECT CASE
      WHEN pg_last_wal_replay_lsn() >= greatest(pg_last_wal_receive_lsn(), latest_end_lsn) THEN 0
      ELSE greatest(0, 1000 * extract(epoch FROM now() - coalesce(pg_last_xact_replay_timestamp(), pg_postmaster_start_time())))
    END::bigint::text FROM pg_stat_wal_receiver WHERE status = 'streaming'
      -- A receiver that outlives its own timeout is frozen.
      AND (now() - last_msg_receipt_time > nullif(current_setting('wal_receiver_timeout'), '0')::interval) IS NOT TRUE), ''),
  -- A standby that hangs still counts as connected, but sessions wait for it.
  EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query_start < now() - interval '5 s')
    -- If the standbys acknowledge promptly, the statement has merely run long. PostgreSQL 11 has no reply_time.
    AND (SELECT bool_and((CASE current_setting('synchronous_commit') WHEN 'remote_apply' THEN replay_lag ELSE flush_lag END < '1 s'
        AND abs(extract(epoch FROM now() - (to_jsonb(standby) ->> 'reply_time')::timestamptz)) < 1) IS TRUE)
      FROM pg_stat_replication standby WHERE sync_state IN ('sync', 'quorum')) IS NOT TRUE,
  (SELECT count(*) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')),
  CASE WHEN current_setting('synchronous_commit') IN ('off', 'local') THEN ''
    ELSE current_setting('synchronous_standby_names') END);
