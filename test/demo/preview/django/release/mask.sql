-- Equal addresses stay equal, so a unique index fails on the copy if it would fail in production.
UPDATE store_customer SET email = concat(md5(email), '@masked.example');
