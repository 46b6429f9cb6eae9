// A *receiver* is anything that a message can address: an entity type, an effect or a plain actor.

#include "actors/node/entity_setup.hpp"

#include "actors/client/subscription.hpp"
#include "actors/cluster/partitions/replica_factory.hpp"
#include "actors/entity/builtin_requests.hpp"
#include "actors/entity/delivery/relay.hpp"
#include "actors/entity/delivery/watch_hub.hpp"
#include "actors/entity/node_environment.hpp"
#include "actors/replication/multi_writer/crdt/merge_plan.hpp"
#include "actors/replication/replica/requests/request_runner.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/service/execute.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <stdexcept>

namespace understudy {

namespace {

std::vector<detail::receiver_info> plain_actors_of(const app& application) {
  std::vector<detail::receiver_info> all;
  for (const auto& each : application.actors)
    if (each.receiver) all.push_back(*each.receiver);
  return all;
}

/// Returns the feature of `entity` that needs a single writer, with the reason, or null.
const char* single_writer_feature(const detail::receiver_info& entity) {
  if (!entity.tables.empty()) return "tables, whose rows would not be atomic with each other";
  if (!entity.steps.empty()) return "steps, which two replicas could both run";
  if (std::ranges::any_of(entity.handlers, &detail::handler_info::has_responder))
    return "a handler with a responder, to which two replicas could reply differently";
  if (entity.usage->sends_in_order)
    return "sends to a class with `in_order`, whose order two replicas could not keep";
  return nullptr;
}

constexpr const char* single_writer_cure = "use replication = \"leader-follower\"";

// The next functions return why a part of a service cannot have several writers, as the rest of a
// sentence, or nullopt.

std::optional<std::string> obstacle_of_entity(const detail::receiver_info& entity) {
  if (const char* feature = single_writer_feature(entity))
    return fmt::format("but {} has {}: {}", entity.name, feature, single_writer_cure);
  if (!entity.uses_messages || entity.tolerates_repeats) return std::nullopt;
  return fmt::format(
      "so the messages and timers of {} can be handled more than once: {}, or declare `static "
      "constexpr bool tolerates_repeats = true;` in the class {}; if only another class with its "
      "state struct sends or sets timers, give each its own",
      entity.name, single_writer_cure, detail::class_name(entity.class_id));
}

std::string obstacle_of_field(const record_kinds::kind& kind, capnp::StructSchema::Field field) {
  return fmt::format(
      "but {0}.{1} does not say how its conflicts end, and would lose acknowledged writes: if two "
      "nodes change it at the same time, only one change stays. Annotate it with $Merge.counter, "
      "$Merge.set or $Merge.map; or accept the loss with $Merge.newest, which is how any stored "
      "data was written, or with last_write_wins<{2}>() for all such fields; or {3} for a new "
      "cluster",
      field.getContainingStruct().getShortDisplayName().cStr(), field.getProto().getName().cStr(),
      kind.display_name(), single_writer_cure);
}

std::optional<std::string> obstacle_of_kind(const service& owner, const record_kinds::kind& kind,
                                            conflict_policy conflicts) {
  if (!crdt::lacks_conflict_rule(owner, kind)) return std::nullopt;

  // A record that merges field by field has no siblings.
  if (const auto plan = *crdt::merge_plan::from_schema(kind.type); plan.uses_cells)
    return obstacle_of_field(kind, *plan.first_field_without_rule());

  // Only a record-level handler can read siblings.
  const auto entity = std::ranges::find(owner.receivers(), kind.name, &detail::receiver_info::name);
  const bool is_entity =
      entity != owner.receivers().end() && entity->kind == detail::receiver_kind::entity;
  if (!is_entity && conflicts == conflict_policy::siblings) return std::nullopt;

  const auto type = kind.display_name();
  return fmt::format(
      "but {0} does not say how its conflicts end, and would lose acknowledged writes: if two "
      "nodes each add 1 to a 5 at the same time, the result is 6. Annotate each field of {1} that "
      "such writes change, as with $Merge.counter from /understudy/merge.capnp; or call "
      "merge<{1}>() on the service; or accept the loss with last_write_wins<{1}>(), which is how "
      "any stored data was written; {2}or {3} for a new cluster",
      is_entity ? "the class " + detail::class_name(entity->class_id) : "the record type " + type,
      type,
      is_entity ? "" : "or resolve siblings() in the handlers, with conflicts = \"siblings\"; ",
      single_writer_cure);
}

std::optional<std::string> obstacle_of_service(const service& target, conflict_policy conflicts) {
  for (const auto& each : target.receivers())
    if (each.kind == detail::receiver_kind::entity)
      if (auto obstacle = obstacle_of_entity(each)) return obstacle;
  for (const auto& each : target.kinds().all())
    if (auto obstacle = obstacle_of_kind(target, each, conflicts)) return obstacle;
  return std::nullopt;
}

/// Throws if `target` has several writers, and would lose or repeat work without having said so.
void validate_pattern(const service& target, const service_config& settings) {
  if (!has_several_writers(settings.replication)) return;
  if (const auto allowed = check_several_writers(target, settings.conflicts); !allowed)
    throw std::invalid_argument{allowed.error().text};
}

/// Throws if `sender` sends to a class that is not among the `added` class ids.
///
/// The sends are recorded for a state type, which several classes may share. If the program has not
/// added one of those classes, a send may belong to that unused class, so nothing is checked.
void validate_send_targets(const detail::receiver_info& sender,
                           const std::set<std::string>& added) {
  if (sender.usage == nullptr || !std::ranges::includes(added, sender.usage->classes)) return;
  for (const auto& target : sender.usage->targets)
    if (!added.contains(target))
      throw std::invalid_argument{"the entity type " + sender.name +
                                  ", or a class with the same state struct, sends to the class " +
                                  detail::class_name(target) +
                                  ", which no service has added: call service::add<" +
                                  detail::class_name(target) +
                                  ">(), or list a plain actor in app::actors; if the send is in an "
                                  "unused class, give that class its own state struct"};
}

/// A send to a plain actor is stored like an effect of the sender's service, under the actor's
/// name.
void validate_actor_name(const detail::receiver_info& actor, const service& sender) {
  if (std::ranges::count(sender.receivers(), actor.name, &detail::receiver_info::name) > 0)
    throw std::invalid_argument{
        "service " + sender.name() + " sends to the actor " + actor.name +
        ", but has an entity type or an effect of that name: rename the actor"};
}

/// Throws if `entity` sets a timer or uses a table that it does not list. The compiler cannot tell,
/// because timer() and rows() know only the state type. Like validate_send_targets(), this check
/// therefore judges all classes with that state type together.
void validate_lists(const detail::receiver_info& entity,
                    const std::vector<detail::receiver_info>& all,
                    const std::set<std::string>& added) {
  if (entity.usage == nullptr || !std::ranges::includes(added, entity.usage->classes)) return;
  const auto require = [&](const char* function, capnp::StructSchema type, const char* list,
                           auto is_listed) {
    for (const auto& each : all)
      if (each.usage == entity.usage && is_listed(each)) return;
    const std::string name = type.getShortDisplayName().cStr();
    throw std::invalid_argument{
        "the entity type " + entity.name + ", or a class with the same state struct, calls " +
        function + "<" + name + ">(), but does not list " + name + " in `" + list +
        "`; if the call is in an unused class, give that class its own state struct"};
  };
  for (const auto type : entity.usage->timers)
    require("timer", type, "messages",
            [type](const auto& each) { return each.find(type.getProto().getId()) != nullptr; });
  for (const auto type : entity.usage->rows)
    require("rows", type, "tables", [type](const auto& each) {
      return std::ranges::count(each.tables, type, &detail::table_info::row) > 0;
    });
}

/// Returns the hash by which the watch hub knows the changed record, or nullopt if no watch reads
/// the record.
///
/// A watch reads an entity's own record, a stored reply, or the rows of an entity's tables. The
/// rows need no hash of their own, because each change of a row also changes the entity's summary.
std::optional<std::uint64_t> watched_hash(std::string_view stored_key,
                                          const std::optional<entities::hidden_key>& hidden) {
  if (!hidden || hidden->section == entities::section::reply) return key_hash(stored_key);
  if (hidden->section != entities::section::summary) return std::nullopt;
  return key_hash('\0' + std::string{hidden->name.substr(0, hidden->name.size() - 1)});
}

/// Passes the changes of one log entry to the service's work index, relay and watch hub.
void observe_commit(const commit_event& event) {
  const auto& node = context_of(event.node);
  const auto* owner = node.entity_host->find_service(event.service);
  const auto partition = event.partition.index;

  // A reset has replaced all records of the partition, so its work index is built again.
  if (event.is_reset) {
    owner->index.reset(partition);
    try {
      owner->index.continue_scan(partition, event.records);  // The relay scans the further chunks.
    } catch (...) {
      // A record cannot be read with this program's schema. The relay retries and reports.
      (void)rejection_from_exception();
    }
  }

  // Update the index by each change, and collect the changes that a watch may read.
  bool has_work = event.is_reset;
  const bool is_watched = owner->is_watched;
  std::vector<std::uint64_t> changed;
  const entities::work_index::record_getter get = [&](std::string_view key) {
    return event.records.get(key);
  };
  for (const auto& change : event.changes) {
    const auto hidden = entities::hidden_key::parse(change.key);
    if (hidden)
      has_work |= owner->index.update(partition, *hidden, change.value, get);
    else
      owner->index.update_entity(partition, change.key, change.value.has_value());
    if (hidden && hidden->section == entities::section::log && change.value)
      entities::publish_committed_reports(*node.entity_host, *owner, hidden->name, *change.value);
    if (!is_watched) continue;
    if (const auto hash = watched_hash(change.key, hidden)) changed.push_back(*hash);
  }
  if (node.is_simulated()) owner->index.check_invariants(partition);

  // Wake the relay, unless an earlier message is still on its way.
  if (has_work) {
    const bool was_waking = owner->is_relay_waking.exchange(true);
    if (!was_waking)
      post(node.registry->find(entities::relay_key(owner->name())), entities::wake_relay{});
  }
  if (is_watched && (event.is_reset || !changed.empty()))
    post(node.registry->find(watch_hub_key()),
         entities::entities_changed{owner->name(), std::move(changed)});
}

/// Returns how many sends to `actor` each service may have open on a node. Together they get half
/// of the node's pending calls. The rest is for the calls of clients and actors.
unsigned open_sends_max(const detail::receiver_info& actor, const app& application,
                        const cluster_config& config) {
  const auto sends_to_actor = [&](const detail::receiver_info& sender) {
    return sender.usage != nullptr && sender.usage->targets.contains(actor.class_id);
  };
  std::uint64_t sending_services = 0;
  for (const auto& each : application.services)
    if (std::ranges::any_of(each.receivers(), sends_to_actor)) ++sending_services;

  const auto* singleton = config.find_singleton(actor.name);
  const auto calls_max = singleton ? singleton->requests_max : singleton_config{}.requests_max;
  const auto share = calls_max / 2 / std::max<std::uint64_t>(sending_services, 1);
  return std::max(1u, static_cast<unsigned>(share));
}

/// Returns the memory limit of `node`. A simulated node measures none, but honors its setting.
std::uint64_t memory_max_of(const node_context& node, const cluster_config& config) {
  const auto measured = node.memory->report().limit;
  const auto* own = config.find_node(node.name);
  const bool is_set = own != nullptr && own->memory_max != 0;
  return is_set ? std::min(measured, own->memory_max) : measured;
}

}  // namespace

status check_several_writers(const service& target, conflict_policy conflicts) {
  const auto obstacle = obstacle_of_service(target, conflicts);
  if (!obstacle) return done{};
  return failure{errc::invalid_config,
                 "service " + target.name() + " has several writers, " + *obstacle};
}

std::vector<const detail::receiver_info*> actors_addressed_by(const detail::receiver_info& sender,
                                                              const app& application) {
  std::vector<const detail::receiver_info*> found;
  if (sender.usage == nullptr) return found;
  for (const auto& each : application.actors)
    if (each.receiver && sender.usage->targets.contains(each.receiver->class_id))
      found.push_back(&*each.receiver);
  return found;
}

void validate_entities(const app& application, const cluster_config& config) {
  auto all = plain_actors_of(application);
  auto named = all;  // One class may serve several ports, because no ref addresses a connection.
  for (const auto& each : application.actors)
    if (each.connection) named.push_back(*each.connection);
  if (const auto valid = detail::validate_receivers(named); !valid)
    throw std::invalid_argument{valid.error().text};

  for (const auto& each : application.services) {
    if (!each.receivers().empty() && each.name().find('/') != std::string::npos)
      throw std::invalid_argument{"the name of the service " + each.name() +
                                  " must not contain '/'"};
    validate_pattern(each, settings_of(config, each.name()));
    for (const auto& receiver : each.receivers()) {
      for (const auto* actor : actors_addressed_by(receiver, application))
        validate_actor_name(*actor, each);
      all.push_back(receiver);
    }
  }

  // A ref finds its receiver by the class, so each class may occur only once.
  std::set<std::string> classes;
  for (const auto& each : all)
    if (!classes.insert(each.class_id).second)
      throw std::invalid_argument{
          "the class " + detail::class_name(each.class_id) +
          " is registered twice, so a ref to it would be ambiguous: derive a second class"};

  // With all classes known, check what each of them uses.
  for (const auto& each : all) {
    validate_send_targets(each, classes);
    validate_lists(each, all, classes);
  }
}

app attach_entities(const app& application, const cluster_config& config, node_context& node,
                    std::shared_ptr<tracer> spans) {
  entities::entity_host::settings settings{
      .services = {},
      .actors = plain_actors_of(application),
      .node_name = node.name,
      .incarnation = node.incarnation,
      .frame_bytes = config.link.max_frame,
      .request_bytes = request_bytes_max(node, config.link.max_frame),
      .backlog_share = entities::backlog_share(memory_max_of(node, config)),
      .tracer = std::move(spans),
      .node = &node,
      .observe_commit = observe_commit};
  for (auto& each : settings.actors)
    each.open_sends_max = open_sends_max(each, application, config);
  for (const auto& each : application.services) {
    const auto configured = settings_of(config, each.name());
    settings.services.push_back({each, configured.partitions,
                                 has_several_writers(configured.replication),
                                 configured.acknowledge});
  }
  auto& parts = node.program.emplace();
  for (const auto& each : settings.actors) parts.plain_actors.push_back(each.name);
  for (const auto& each : application.services)
    for (const auto& task : each.periodic_tasks()) parts.periodic_tasks.push_back(task.label);
  node.entity_host = std::make_shared<entities::entity_host>(std::move(settings));

  // Replace the services by those that run their entities on this host.
  auto attached = application;
  attached.services.clear();
  for (const auto& each : node.entity_host->services())
    attached.services.push_back(bind_service(node.entity_host, each));
  return attached;
}

}  // namespace understudy
