-- Keys and values that SET accepts since 0.4.0.
SET 'read.resume-after' = '0';
SET 'role' = 'none';
SET 'table.optimizer.delta-join.strategy' = 'none';
SET 'table.optimizer.delta-join.strategy' = 'auto';
SET 'table.optimizer.view-barriers' = 'true';
SET 'table.optimizer.view-barriers' = 'false';
SET 'transaction.implicit' = 'false';
SET 'transaction.implicit' = 'true';
SET 'transaction.isolation' = 'repeatable read';
SET 'transaction.isolation' = 'read committed';
SET 'transaction.lock-timeout' = '5 s';
SET 'view.errors.limit' = '0';
SET 'view.errors.limit' = '100000000';
SET 'view.errors.retention' = '7 d';
SET 'view.recursion.depth-limit' = '1';
SET 'view.recursion.depth-limit' = '1000000000';
SET 'view.recursion.memory-limit' = '1 gb';
