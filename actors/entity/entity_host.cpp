#include "actors/entity/entity_host.hpp"

#include "runtime/node/context.hpp"
#include "runtime/node/limits/memory_limit.hpp"

#include <algorithm>

namespace understudy::entities {

bool hosted_service::has_entities() const {
  return std::ranges::count(definition.receivers(), detail::receiver_kind::entity,
                            &detail::receiver_info::kind) > 0;
}

const detail::receiver_info* hosted_service::find(std::string_view receiver) const {
  const auto& all = definition.receivers();
  const auto found = std::ranges::find(all, receiver, &detail::receiver_info::name);
  return found == all.end() ? nullptr : &*found;
}

std::uint32_t hosted_service::partition_of_entity(std::string_view entity,
                                                  std::string_view key) const {
  if (partitions == 1) return 0;  // Saves building and hashing the key.
  return definition.owning_partition(stored_entity_key(entity, key), partitions);
}

std::string stored_entity_key(std::string_view entity, std::string_view key) {
  return stored_key_in_kind(entity, key);
}

entity_host::entity_host(settings from)
    : actors_(std::move(from.actors)),
      node_name_(std::move(from.node_name)),
      incarnation_(from.incarnation),
      frame_bytes_(from.frame_bytes),
      request_bytes_(from.request_bytes),
      own_backlog_share_(from.backlog_share),
      tracer_(std::move(from.tracer)),
      node_(from.node),
      observe_commit_(std::move(from.observe_commit)) {
  // `by_class_` points into `services_`, whose elements keep their addresses because it is a deque.
  for (auto& each : from.services) {
    const auto& added = services_.emplace_back(std::move(each.definition), each.partitions,
                                               each.is_multi_writer, each.acknowledge);
    for (const auto& receiver : added.definition.receivers())
      by_class_[receiver.class_id] = {&receiver, &added};
  }
  for (const auto& receiver : actors_) by_class_[receiver.class_id] = {&receiver};
}

located_receiver entity_host::locate(std::string_view class_id) const {
  if (const auto found = by_class_.find(class_id); found != by_class_.end()) return found->second;
  const auto name = detail::class_name(class_id);
  throw rejected{"the class " + name +
                 " is not part of the program: register it with service::add<" + name +
                 ">(), or with on_each_node<" + name + ">() or on_one_node<" + name +
                 ">() if it is a plain actor"};
}

const hosted_service* entity_host::find_service(std::string_view name) const {
  const auto found = std::ranges::find(services_, name, &hosted_service::name);
  return found == services_.end() ? nullptr : &*found;
}

const detail::receiver_info* entity_host::find_actor(std::string_view name) const {
  const auto found = std::ranges::find(actors_, name, &detail::receiver_info::name);
  return found != actors_.end() ? &*found : nullptr;
}

const detail::receiver_info* entity_host::find_receiver(receiver_name address) const {
  const auto* owner = find_service(address.service);
  if (owner == nullptr) return nullptr;
  const auto* found = owner->find(address.name);
  return found != nullptr ? found : find_actor(address.name);
}

const detail::handler_info* entity_host::find_handler(const work_type& work) const {
  const auto* receiver = find_receiver({work.service, work.receiver});
  if (receiver == nullptr) return nullptr;

  const bool is_answer = work.kind == work_kind::answer;
  if (const auto* own = receiver->find(work.type, is_answer)) return own;

  // An answer that only a step awaits has no handler in its own entity type. The type's name is
  // still known to the handler that received the original message, so search all receivers.
  const bool is_for_step =
      (is_answer || work.kind == work_kind::fan_out) && !receiver->steps.empty();
  if (!is_for_step) return nullptr;
  for (const auto& [class_id, other] : by_class_)
    if (const auto* handler = other.info->find(work.type)) return handler;
  return nullptr;
}

std::string entity_host::type_name(const work_type& work) const {
  if (work.kind == work_kind::continuation) return "step";
  if (work.kind == work_kind::timer && work.type == 0) return "time limit";
  const auto* handler = find_handler(work);
  return handler != nullptr ? handler->name() : "@0x" + sortable_hex(work.type);
}

std::uint64_t entity_host::writer_of(const hosted_service& owner, std::uint32_t partition) const {
  if (!owner.is_multi_writer) return 0;
  const auto generation = owner.index.with(partition, [](auto& work) { return work.generation; });
  // The lowest bit is set because 0 stands for a service with one leader.
  return key_hash(std::to_string(incarnation_) + '/' + std::to_string(generation)) | 1;
}

std::size_t entity_host::message_bytes_max() const {
  return std::min<std::size_t>(1u << 20, frame_bytes_ / 32);
}

backlog_usage entity_host::usage_of_backlog(const hosted_service& owner,
                                            std::string_view destination,
                                            std::string_view entity) const {
  auto held = owner.index.usage_of_backlog(destination, entity);
  for (const auto& other : services_)
    if (&other != &owner) held.of_node += other.index.backlog_memory();
  return held;
}

void entity_host::fit_backlog_share() {
  if (node_ == nullptr) return;
  const auto limit = node_->memory->smallest_limit([view = node_->view()](node_id id) {
    const auto* peer = view->find(id);
    return peer != nullptr && !peer->is_witness;
  });
  backlog_share_ = std::min(own_backlog_share_, entities::backlog_share(limit));
}

backlog_table::node_report entity_host::report_backlogs() const {
  backlog_table::node_report report;
  for (const auto& each : services_) {
    if (!each.has_entities()) continue;
    const auto has_room = [&](std::string_view entity) {
      return has_backlog_room(backlog_share_, usage_of_backlog(each, /*destination=*/"", entity));
    };
    service_backlog backlog{.fed_services = each.index.fed_services()};
    if (leads_part_of_backlog(each)) {
      backlog.is_full = !has_room("");
      backlog.full_entities = each.index.largest_backlog_holders();
      std::erase_if(backlog.full_entities, has_room);
    }
    report[each.name()] = std::move(backlog);
  }
  return report;
}

/// A follower may have been left behind with a backlog that has long since drained. A node thus
/// reports a backlog only if it leads at least half as much as its largest partition holds. The
/// margin is for replicas that disagree on which partition that is.
bool entity_host::leads_part_of_backlog(const hosted_service& owner) const {
  std::uint64_t led_bytes = 0;
  std::uint64_t largest_bytes = 0;
  for (std::uint32_t i = 0; i < owner.partitions; ++i) {
    const auto bytes = owner.index.backlog_memory(i);
    if (bytes == 0) continue;
    largest_bytes = std::max(largest_bytes, bytes);
    const auto replica = replica_key(owner.name(), {i, owner.partitions});
    if (node_->observed->leaders.find(replica).leader == node_->id) led_bytes += bytes;
  }
  return 2 * led_bytes >= largest_bytes;
}

commit_hook entity_host::commit_observer(std::string_view service) const {
  const auto* owner = find_service(service);
  return owner != nullptr && owner->has_entities() ? observe_commit_ : commit_hook{};
}

}  // namespace understudy::entities

std::shared_ptr<understudy::entities::entity_host> understudy::make_empty_entity_host() {
  return std::make_shared<entities::entity_host>(entities::entity_host::settings{});
}
