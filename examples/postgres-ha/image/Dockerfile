FROM debian:bookworm-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends curl patroni postgresql-15 python3-consul python3-psycopg2 \
 && pg_dropcluster 15 main \
 && rm -rf /var/lib/apt/lists/*
ENV PATH=/usr/lib/postgresql/15/bin:$PATH LANG=C.UTF-8
USER postgres
