#include "actors/simulation/simulated_client.hpp"

#include "runtime/node/node_actor.hpp"
#include "runtime/simulation/sim_node.hpp"

#include <caf/actor_system.hpp>

#include <cstring>
#include <unordered_map>
#include <utility>

namespace us {

void detail::call_state::end(const us::outcome& how) {
  outcome = how.kind;
  reason = how.reason;
  text = how.text;
  index = how.index;
  age = how.age;
  seen = how.session_token;
  if (how.kind == outcome_kind::done) {
    reply = kj::heapArray<capnp::word>(how.reply.size() / sizeof(capnp::word));
    std::memcpy(reply.begin(), how.reply.data(), reply.asBytes().size());
    reader = std::make_unique<capnp::FlatArrayMessageReader>(reply);
  }
  if (then) std::exchange(then, nullptr)();
}

/// Shared by the handle and its actor; the actor's life is that of its node's incarnation.
struct simulated_client::connection {
  std::shared_ptr<partitioned_client> client;  ///< null once the actor has ended
  std::unordered_map<std::uint64_t, std::shared_ptr<detail::call_state>> open;
  bool submits = false;
  /// While they were submitted, before their sequences were known here.
  std::vector<std::pair<request_sequence, us::outcome>> early_rejections;

  void end(request_sequence sequence, const us::outcome& how) {
    if (auto call = open.extract(sequence.value)) return call.mapped()->end(how);
    if (submits) early_rejections.emplace_back(sequence, how);
  }
  void lost() {
    client.reset();
    for (auto& [sequence, call] : std::exchange(open, {}))
      call->end({outcome_kind::unknown, message::Reason::NONE, "the client's node went down", {}});
  }
};

namespace {

template <class Connection>
class client_actor final : public node_actor {
 public:
  client_actor(caf::actor_config& config, node_ptr node, std::shared_ptr<Connection> with,
               service_client::options how, std::uint32_t partitions, std::string name)
      : node_actor(config, std::move(node)),
        with_(std::move(with)),
        how_(std::move(how)),
        partitions_(partitions),
        name_(std::move(name)) {}

  void on_exit() override {
    node_actor::on_exit();
    with_->lost();
  }

 private:
  caf::behavior make_behavior() override {
    const auto key = actor_key_of(name_);
    listen_as(key);
    with_->client = partitioned_client::make(
        shared_node(), handle(), key, how_, partitions_,
        [with = std::weak_ptr{with_}](request_sequence sequence, const us::outcome& how) {
          if (auto connection = with.lock()) connection->end(sequence, how);
        });
    return serve(dispatch_table{with_->client->handlers()});
  }

  std::shared_ptr<Connection> with_;
  service_client::options how_;
  std::uint32_t partitions_;
  std::string name_;
};

}  // namespace

simulated_client::simulated_client(sim::node& at, std::string service, unsigned number,
                                   partitioning partitions)
    : simulated_client(at, std::move(service), number, actor_key{}) {
  partitions_ = std::move(partitions);
}

simulated_client::simulated_client(sim::node& at, std::string service, unsigned number,
                                   actor_key target)
    : at_(at), service_(std::move(service)), number_(number), target_(target) {}

simulated_client::~simulated_client() {
  if (connection_) connection_->open.clear();
}

std::size_t simulated_client::open() const {
  return connection_ ? connection_->open.size() : 0;
}

void simulated_client::connect() {
  if (connection_ && connection_->client) return;
  connection_ = std::make_shared<connection>();
  const auto name =
      "client/" + service_ + "/" + std::to_string(number_) + "/" + std::to_string(++connections_);
  at_.host([&](caf::actor_system& system, const node_ptr& context) {
    return caf::actor_cast<caf::actor>(system.spawn<client_actor<connection>>(
        context, connection_,
        service_client::options{
            .service = service_, .target = target_, .final_rejections = !target_.none()},
        partitions_.count, name));
  });
}

std::vector<std::shared_ptr<detail::call_state>> simulated_client::submit(
    std::span<const fill> all, const submit_options& what) {
  std::vector<std::shared_ptr<detail::call_state>> calls(all.size());
  for (auto& each : calls) {
    each = std::make_shared<detail::call_state>();
    if (!at_.running())
      each->end({outcome_kind::rejected, message::Reason::NONE, at_.name() + " is down", {}});
  }
  if (!at_.running() || all.empty()) return calls;
  connect();
  at_.call([&] {
    connection_->submits = true;
    const auto first = connection_->client->submit(
        all.size(), [&](std::size_t i, message::Request::Builder to) { all[i](to); },
        [&](std::size_t i) {
          capnp::MallocMessageBuilder memory;
          auto request = memory.initRoot<message::Request>();
          all[i](request);
          return partitions_.route(request.getType(), request.asReader().getBody());
        },
        128, what);
    connection_->submits = false;
    for (std::size_t i = 0; i < calls.size(); ++i)
      connection_->open.emplace(first.value + i, calls[i]);
    for (const auto& [sequence, how] : std::exchange(connection_->early_rejections, {}))
      connection_->end(sequence, how);
  });
  return calls;
}

}  // namespace us
