-- These rows spill to a temporary file, which tests a primary's disk without a privilege, WAL or a commit.
SET LOCAL work_mem = '64kB';
SET LOCAL temp_tablespaces = '';
SELECT count(*) FROM generate_series(1, CASE
  WHEN pg_is_in_recovery() OR current_setting('temp_file_limit') = '0' OR current_setting('holdfast.test_disk', true) = 'off' THEN 0
  ELSE 3000 END);
