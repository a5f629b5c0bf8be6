// Passes once this member is the primary or a secondary.
const member = db.hello();

// The first member creates the replica set. MongoDB refuses that if another member already has one.
if (!member.setName && db.hostInfo().system.hostname.startsWith("mongo-1")) {
  rs.initiate({ _id: "rs0", members: [1, 2, 3].map((n) => ({ _id: n, host: `mongo-${n}:27017` })) });
}

quit(member.isWritablePrimary || member.secondary ? 0 : 1);
