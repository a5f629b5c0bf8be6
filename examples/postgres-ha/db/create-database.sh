#!/bin/sh
# Patroni runs this once, on the first primary, and passes a connection string.
exec psql -X -v ON_ERROR_STOP=1 "$1" <<'SQL'
\set password `cat /run/secrets/app_password`
CREATE ROLE app LOGIN PASSWORD :'password';
CREATE DATABASE app OWNER app;
\connect app
SET ROLE app;
CREATE TABLE notes (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, note text NOT NULL);
SQL
