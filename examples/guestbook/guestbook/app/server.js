// POST /NAME adds a guest to the database. GET / lists the most recent guests and
// increments a visit counter in the cache.
import { RedisClient, SQL } from "bun";

const password = (await Bun.file(process.env.PASSWORD_FILE).text()).trim();
const db = new SQL({ hostname: "db", database: "guests", username: "guests", password });

// Each visit has its own connection, because Bun's client can stay disconnected after the cache restarts.
async function countVisit() {
  const cache = new RedisClient("redis://cache:6379", { autoReconnect: false });
  try {
    return await cache.incr("visits");
  } finally {
    cache.close();
  }
}

const server = Bun.serve({
  port: 8000,
  development: false, // otherwise, error pages show the source code
  async fetch(request) {
    const { pathname } = new URL(request.url);
    if (pathname === "/ready") {
      await db`SELECT 1`;
      return new Response("ready\n");
    }
    if (request.method === "POST") {
      const name = decodeURIComponent(pathname.slice(1));
      await db`INSERT INTO guests (name) VALUES (${name}) ON CONFLICT DO NOTHING`;
      return new Response("written\n");
    }
    const visits = await countVisit();
    const guests = await db`SELECT name FROM guests ORDER BY came DESC LIMIT 10`;
    return new Response(`visit ${visits}; last guests: ${guests.map((guest) => guest.name).join(", ")}\n`);
  },
});

process.on("SIGTERM", async () => {
  await server.stop(); // waits for in-flight requests
  process.exit(0);
});
