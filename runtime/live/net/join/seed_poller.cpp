#include "runtime/live/net/join/seed_poller.hpp"

#include "runtime/caf/post.hpp"
#include "runtime/live/net/join/frame_stream.hpp"
#include "runtime/live/net/tls/certificate_store.hpp"

#include <algorithm>

#include "messages/link.capnp.h"

namespace understudy {

namespace {

constexpr std::size_t peer_addresses_bytes_max = 256u << 10;

/// Returns true if the peer's certificate identifies a node of the cluster of `self`.
bool is_trusted_seed(const node_context& self, const tls_channel& tls) {
  const auto view = self.view();
  if (!is_accepted_by(*view, tls)) return false;

  // The view may give a node a certificate name that lacks the usual form.
  return is_node_of_cluster(tls, self.cluster) ||
         std::ranges::any_of(view->nodes, [&](const peer& each) {
           return tls.peer_has_name(each.certificate_name);
         });
}

/// Resolves to the reply of a trusted seed to `hello`.
kj::Promise<result<frame>> ask_seed(io_loop& io, const node_context& self, dial_outcome dialed,
                                    const frame& hello) {
  if (!dialed.socket) return result<frame>{failure{}};
  auto stream = kj::heap<frame_stream>(io, std::move(dialed.socket), std::chrono::seconds{2},
                                       peer_addresses_bytes_max);
  if (!self.access.uses_tls()) return stream->exchange(hello).attach(kj::mv(stream));

  // The Hello tells where this node runs, so send it only after the seed has proven itself.
  return stream->secure_as_client(self.access.certificates->current(), tls_purpose::link)
      .then([&, &seed = *stream](status secured) -> kj::Promise<result<frame>> {
        if (secured && is_trusted_seed(self, *seed.tls())) return seed.exchange(hello);
        return result<frame>{failure{}};
      })
      .attach(kj::mv(stream));
}

seed_answered read_seed_reply(const node_context& self, const endpoint& seed,
                              const result<frame>& reply) {
  seed_answered answer{to_string(seed)};
  // A list of seeds that all nodes share may lead to this node.
  if (!reply || (*reply).head().from.node == self.id) return answer;
  answer.rejection = read_rejection(*reply);
  // The seed may be any node, so its rejection must not mark a peer as foreign.
  if (answer.rejection) answer.rejection->foreign_node = {};

  if ((*reply).type() != capnp::typeId<message::PeerAddresses>()) return answer;
  opened_frame opened{*reply};
  for (const auto each : opened.body<message::PeerAddresses>().getNodes())
    answer.addresses[node_id_of(each.getName().cStr())] = each.getAddress();
  return answer;
}

}  // namespace

seed_poller::seed_poller(std::vector<endpoint> seeds, endpoint address, io_thread& thread,
                         dial_options options)
    : seeds_(std::move(seeds)),
      address_(std::move(address)),
      thread_(thread),
      options_(std::move(options)) {
  std::erase(seeds_, address_);
}

void seed_poller::poll(const node_ptr& node, const caf::actor& broker) {
  const auto now = node->ports.clock->now();
  if (seeds_.empty() || is_asking_ || now < next_question_at_) return;
  const auto doublings = std::min<std::size_t>(questions_ / seeds_.size() / 4, 5);
  next_question_at_ = now + std::chrono::milliseconds{250 << doublings};
  is_asking_ = true;

  // Ask the seeds in turn. Every question posts one answer, which allows the next question.
  thread_.start([node, broker, seed = seeds_[questions_++ % seeds_.size()], options = options_,
                 hello = make_hello(*node, address_, "", true)](io_loop& io) {
    return connect_to(io, seed, options)
        .then([&](dial_outcome dialed) { return ask_seed(io, *node, std::move(dialed), hello); })
        .then([&](result<frame> reply) { post(broker, read_seed_reply(*node, seed, reply)); },
              [&](kj::Exception&&) { post(broker, seed_answered{to_string(seed)}); });
  });
}

frame make_peer_addresses(const node_context& self, const endpoint& address,
                          const peer_directory& directory) {
  const auto view = self.view();
  return make_frame<message::PeerAddresses>(
      {0, {self.id, {}}, {}, {}}, [&](message::PeerAddresses::Builder body) {
        auto nodes = body.initNodes(static_cast<unsigned>(view->nodes.size()));
        for (unsigned i = 0; i < nodes.size(); ++i) {
          const auto& each = view->nodes[i];
          nodes[i].setName(each.name);

          // Prefer what a node has said about itself, because the view's address may be outdated.
          if (each.id == self.id) nodes[i].setAddress(to_string(address));
          if (const auto* known = directory.find(each.id))
            if (const auto& learned = known->addresses[peer_directory::from_peer])
              nodes[i].setAddress(to_string(*learned));
          if (!nodes[i].hasAddress() && !self.observed->distrusted->contains(each.address))
            nodes[i].setAddress(each.address);
        }
      });
}

}  // namespace understudy
