-- The system identifier, the timeline, the end of the WAL, and whether a process waits to write it.
SELECT concat_ws('|', to_hex(system_identifier),
  CASE WHEN pg_is_in_recovery()
    THEN (SELECT to_hex(received_tli) || '|' || greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0'::pg_lsn
      FROM pg_stat_wal_receiver)
    ELSE left(pg_walfile_name(pg_current_wal_flush_lsn()), 8) || '|' || pg_current_wal_flush_lsn() - '0/0'::pg_lsn END,
  EXISTS (SELECT FROM pg_stat_activity WHERE wait_event ~* '^WAL(Init)?(Sync|Write)$'))
FROM pg_control_system()
