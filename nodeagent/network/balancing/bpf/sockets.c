// Containers' sockets choose a replica when they connect to a service, so that
// no packet has to be changed. The tables that are read here are written by
// ../sockets.go; `make bpf` compiles this file to sockets.o.
#include <linux/bpf.h>
#include <linux/errno.h>
#include <linux/if_ether.h>
#include <linux/in.h>
#include <linux/ip.h>
#include <linux/pkt_cls.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

// These are of sys/socket.h, which is not for programs in the kernel.
#define AF_INET 2
#define SOCK_STREAM 1

// An address is IPv6, or IPv4 mapped into it (RFC 4291 section 2.5.5.2), in the
// network's order.
struct address {
	__u32 part[4];
};

#define mapped(ip) ((struct address){{0, 0, bpf_htonl(0xffff), ip}})

// A service is found by its virtual address.
struct service {
	struct address network; // the first of its subnet
	__u32 replicas;         // those that take connections
	__u32 turn;
	__u8 bridge[8]; // hardware address of the network's bridge, and two unused bytes
};

// A seat is a container's place on a network.
struct seat {
	__u64 container; // cookie of its network namespace
	struct address network;
};

struct choice {
	struct address service;
	__u32 number; // below the service's replicas
};

struct replica {
	struct address service, at;
};

struct talk {
	struct address service, replica;
	__u32 port;
};

// What a socket talks to. One that sends datagrams to more services than this in
// turn may meet another replica each time.
#define TALKS 4

struct talks {
	struct talk with[TALKS];
	__u32 next;
};

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__uint(max_entries, 1 << 16);
	__type(key, struct seat);
	__type(value, __u32);
} seats SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__uint(max_entries, 1 << 16);
	__type(key, struct address);
	__type(value, struct service);
} services SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__uint(max_entries, 1 << 18);
	__type(key, struct choice);
	__type(value, struct address);
} choices SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__uint(max_entries, 1 << 18);
	__type(key, struct replica);
	__type(value, __u32); // whether a datagram socket was connected to it
} replicas SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_SK_STORAGE);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, int);
	__type(value, struct talks);
} talks SEC(".maps");

static __always_inline int same(const struct address *a, const struct address *b)
{
	return a->part[0] == b->part[0] && a->part[1] == b->part[1] && a->part[2] == b->part[2] && a->part[3] == b->part[3];
}

// serves returns nothing unless the replica is one of the service's.
static __always_inline __u32 *serves(const struct address *at, const struct address *service)
{
	struct replica r = {.service = *service, .at = *at};
	return bpf_map_lookup_elem(&replicas, &r);
}

// next finds the replica whose turn it is. One that leaves meanwhile is passed by.
static __always_inline __u32 *next(struct service *s, const struct address *service, struct address *chosen)
{
	for (int i = 0; i < 4; i++) {
		__u32 count = s->replicas;
		if (!count)
			return 0;
		struct choice c = {.service = *service, .number = __sync_fetch_and_add(&s->turn, 1) % count};
		struct address *at = bpf_map_lookup_elem(&choices, &c);
		if (!at)
			continue;
		__u32 *connected = serves(at, service);
		if (connected) {
			*chosen = *at;
			return connected;
		}
	}
	return 0;
}

static __always_inline void remember(struct talks *t, const struct address *service, const struct address *replica, __u32 port)
{
	__u32 at = t->next % TALKS;
	for (int i = 0; i < TALKS; i++)
		if (t->with[i].port == port && same(&t->with[i].service, service))
			at = i;
	if (at == t->next % TALKS)
		t->next++;
	if (at < TALKS)
		t->with[at] = (struct talk){.service = *service, .replica = *replica, .port = port};
}

enum { refuse, go };

// lead changes a service's virtual address to that of a replica. A socket that is
// not connected stays with the replica that it has talked to.
static __noinline int lead(struct bpf_sock_addr *ctx, struct address *to, int connects)
{
	struct address service = *to;
	struct service *s = bpf_map_lookup_elem(&services, &service);
	if (!s)
		return go;
	struct seat seat = {.container = bpf_get_netns_cookie(ctx), .network = s->network};
	if (!bpf_map_lookup_elem(&seats, &seat))
		return go;

	struct talks *t = bpf_sk_storage_get(&talks, ctx->sk, 0, BPF_SK_STORAGE_GET_F_CREATE);
	__u32 port = ctx->user_port;
	if (t && !connects && s->replicas) {
		for (int i = 0; i < TALKS; i++)
			if (t->with[i].port == port && same(&t->with[i].service, &service) && serves(&t->with[i].replica, &service)) {
				*to = t->with[i].replica;
				return go;
			}
	}

	__u32 *connected = next(s, &service, to);
	if (!connected) {
		bpf_set_retval(-ECONNREFUSED);
		return refuse;
	}
	if (connects && ctx->type != SOCK_STREAM)
		*connected = 1;
	if (t)
		remember(t, &service, to, port);
	return go;
}

// veil changes a replica's address back to that which the socket had asked for.
static __noinline int veil(struct bpf_sock_addr *ctx, struct address *from)
{
	struct talks *t = bpf_sk_storage_get(&talks, ctx->sk, 0, 0);
	if (!t)
		return go;
	__u32 port = ctx->user_port;
	for (int i = 0; i < TALKS; i++)
		if (t->with[i].port == port && same(&t->with[i].replica, from)) {
			*from = t->with[i].service;
			break;
		}
	return go;
}

static __always_inline struct address read6(struct bpf_sock_addr *ctx)
{
	return (struct address){{ctx->user_ip6[0], ctx->user_ip6[1], ctx->user_ip6[2], ctx->user_ip6[3]}};
}

static __always_inline void write6(struct bpf_sock_addr *ctx, const struct address *a)
{
	ctx->user_ip6[0] = a->part[0];
	ctx->user_ip6[1] = a->part[1];
	ctx->user_ip6[2] = a->part[2];
	ctx->user_ip6[3] = a->part[3];
}

static __always_inline int lead4(struct bpf_sock_addr *ctx, int connects)
{
	struct address to = mapped(ctx->user_ip4);
	int verdict = lead(ctx, &to, connects);
	ctx->user_ip4 = to.part[3];
	return verdict;
}

static __always_inline int lead6(struct bpf_sock_addr *ctx, int connects)
{
	struct address to = read6(ctx);
	int verdict = lead(ctx, &to, connects);
	write6(ctx, &to);
	return verdict;
}

static __always_inline int veil4(struct bpf_sock_addr *ctx)
{
	struct address from = mapped(ctx->user_ip4);
	veil(ctx, &from);
	ctx->user_ip4 = from.part[3];
	return go;
}

static __always_inline int veil6(struct bpf_sock_addr *ctx)
{
	struct address from = read6(ctx);
	veil(ctx, &from);
	write6(ctx, &from);
	return go;
}

SEC("cgroup/connect4") int connect4(struct bpf_sock_addr *ctx) { return lead4(ctx, 1); }
SEC("cgroup/connect6") int connect6(struct bpf_sock_addr *ctx) { return lead6(ctx, 1); }
SEC("cgroup/sendmsg4") int sendmsg4(struct bpf_sock_addr *ctx) { return lead4(ctx, 0); }
SEC("cgroup/sendmsg6") int sendmsg6(struct bpf_sock_addr *ctx) { return lead6(ctx, 0); }
SEC("cgroup/recvmsg4") int recvmsg4(struct bpf_sock_addr *ctx) { return veil4(ctx); }
SEC("cgroup/recvmsg6") int recvmsg6(struct bpf_sock_addr *ctx) { return veil6(ctx); }
SEC("cgroup/getpeername4") int getpeername4(struct bpf_sock_addr *ctx) { return veil4(ctx); }
SEC("cgroup/getpeername6") int getpeername6(struct bpf_sock_addr *ctx) { return veil6(ctx); }

// What connects to nothing asks the network: pings above all. A bridge answers
// for a service that has replicas, with the hardware address of its own.

struct arp {
	struct ethhdr link;
	__be16 hardware, protocol;
	__u8 hardwareSize, protocolSize;
	__be16 operation;
	__u8 sender[ETH_ALEN];
	__be32 senderIP;
	__u8 target[ETH_ALEN];
	__be32 targetIP;
} __attribute__((packed));

struct echo {
	struct ethhdr link;
	struct iphdr ip;
	__u8 type, code;
	__be16 checksum;
} __attribute__((packed));

#define ARP_REQUEST 1
#define ARP_REPLY 2
#define ECHO_REPLY 0
#define ECHO_REQUEST 8
#define FRAGMENT_OFFSET 0x1fff

static __always_inline struct service *served(__be32 ip)
{
	struct address at = mapped(ip);
	struct service *s = bpf_map_lookup_elem(&services, &at);
	return s && s->replicas ? s : 0;
}

static __always_inline int back(struct __sk_buff *skb, struct ethhdr *link, struct service *s)
{
	__builtin_memcpy(link->h_dest, link->h_source, ETH_ALEN);
	__builtin_memcpy(link->h_source, s->bridge, ETH_ALEN);
	return bpf_redirect(skb->ifindex, 0);
}

static __always_inline int answerARP(struct __sk_buff *skb, struct arp *a)
{
	struct service *s = a->operation == bpf_htons(ARP_REQUEST) ? served(a->targetIP) : 0;
	if (!s)
		return TC_ACT_OK;
	__be32 asked = a->targetIP;
	a->operation = bpf_htons(ARP_REPLY);
	__builtin_memcpy(a->target, a->sender, ETH_ALEN);
	a->targetIP = a->senderIP;
	__builtin_memcpy(a->sender, s->bridge, ETH_ALEN);
	a->senderIP = asked;
	return back(skb, &a->link, s);
}

// came reports whether a packet was sent to the bridge of the service's own
// network. One from another network has come to that one's.
static __always_inline int came(const struct ethhdr *link, const struct service *s)
{
	for (int i = 0; i < ETH_ALEN; i++)
		if (link->h_dest[i] != s->bridge[i])
			return 0;
	return 1;
}

static __always_inline int answerEcho(struct __sk_buff *skb, struct echo *e)
{
	struct service *s = e->ip.protocol == IPPROTO_ICMP && e->ip.ihl == 5 ? served(e->ip.daddr) : 0;
	if (!s || !came(&e->link, s))
		return TC_ACT_OK;
	if (!(e->ip.frag_off & bpf_htons(FRAGMENT_OFFSET))) { // others have no header of ICMP
		if (e->type != ECHO_REQUEST)
			return TC_ACT_OK;
		__u32 sum = bpf_ntohs(e->checksum) + (ECHO_REQUEST << 8); // RFC 1624
		e->type = ECHO_REPLY;
		e->checksum = bpf_htons((sum & 0xffff) + (sum >> 16));
	}
	__be32 asked = e->ip.daddr;
	e->ip.daddr = e->ip.saddr;
	e->ip.saddr = asked;
	return back(skb, &e->link, s);
}

#define DONT_FRAGMENT 0x4000
#define MAY_FRAGMENT_MARK (1 << 27) // mayFragmentMark of ../../gate.go

// clearDF undoes what the gate's `dup` did to a packet that had no Don't Fragment flag.
static __always_inline int clearDF(struct __sk_buff *skb, struct iphdr *ip)
{
	skb->mark = 0;
	if (ip->frag_off & bpf_htons(DONT_FRAGMENT)) {
		__u32 sum = bpf_ntohs(ip->check) + DONT_FRAGMENT; // RFC 1624
		ip->frag_off &= ~bpf_htons(DONT_FRAGMENT);
		ip->check = bpf_htons((sum & 0xffff) + (sum >> 16));
	}
	return TC_ACT_OK;
}

// answer runs on the packets that arrive on a bridge or from the gate.
SEC("tc") int answer(struct __sk_buff *skb)
{
	void *data = (void *)(long)skb->data, *end = (void *)(long)skb->data_end;
	struct iphdr *ip = data + sizeof(struct ethhdr);
	if (skb->protocol == bpf_htons(ETH_P_IP) && skb->mark == MAY_FRAGMENT_MARK && (void *)(ip + 1) <= end)
		return clearDF(skb, ip);
	if (skb->protocol == bpf_htons(ETH_P_ARP) && data + sizeof(struct arp) <= end)
		return answerARP(skb, data);
	if (skb->protocol == bpf_htons(ETH_P_IP) && data + sizeof(struct echo) <= end)
		return answerEcho(skb, data);
	return TC_ACT_OK;
}
