#include "runtime/entity/node_environment.hpp"

#include "runtime/entity/stored_record.hpp"
#include "runtime/mutants.hpp"
#include "runtime/node/context.hpp"

#include <fmt/format.h>

namespace understudy::entities {

namespace {

void print_line(const entity_host& host, const log_line& line) {
  host.node().ports.log->write(severity::info, "entity_log",
                               {{"entity", line.entity}, {"key", line.key}, {"text", line.text}});
}

}  // namespace

dispatch_limits node_environment::limits() const {
  return {host_.message_bytes_max(), host_.handler_bytes_max(),
          detail::service_access::outbox_bytes_max(owner_.definition),
          detail::service_access::reply_retention(owner_.definition).count()};
}

const detail::receiver_info* node_environment::find_entity(std::string_view name) const {
  const auto* found = owner_.find(name);
  return found != nullptr && found->kind == detail::receiver_kind::entity ? found : nullptr;
}

receiver_name node_environment::locate(const detail::outgoing_message& message) try {
  const auto found = host_.locate(message.receiver_class);
  return {found.service->name(), found.info->name};
} catch (const rejected& unregistered) {
  throw std::logic_error{unregistered.what()};  // A bug of the program, not a business rule.
}

std::optional<std::uint32_t> node_environment::partition_of(receiver_name entity,
                                                            std::string_view key) const {
  const auto* service = host_.find_service(entity.service);
  if (service == nullptr) return std::nullopt;
  return service->partition_of_entity(entity.name, key);
}

bool node_environment::admits_request(const std::string& entity) const {
  const auto now = host_.node().ports.clock->now();
  return owner_.index.with(partition_,
                           [&](auto& work) { return work.admission.admits(entity, now); });
}

void node_environment::count_opened_request(const std::string& entity) {
  owner_.index.with(partition_, [&](auto& work) { work.admission.count_opened(entity); });
}

void node_environment::supervise(work_id work, const char* label, std::string_view key,
                                 kj::FunctionParam<void()> handler) {
  const work_scope scope{host_.crashes(), work, label};
  host_.heartbeat().set_current_handler(label, key);
  handler();
}

rejection node_environment::explain_exception(const detail::handler_info& handler,
                                              capnp::AnyPointer::Reader request) {
  return rejection_from_handler(host_.node(), handler.label, handler.request, request);
}

void node_environment::count(work_kind kind, message::StoredMessage::Reader work,
                             std::string_view outcome) {
  auto& reports = host_.reports();
  const auto [counter, is_new] = reports.counters.try_emplace({work_type::of(kind, work), outcome});
  if (const auto& type = counter->first.first; is_new)
    counter->second = host_.node().metrics->make_counter(
        "understudy_handled_total", "Messages, answers, timers and attempts of effects, by outcome",
        {{"service", type.service},
         {"receiver", type.receiver},
         {"type", host_.type_name(type)},
         {"kind", name_of(type.kind)},
         {"outcome", std::string{outcome}}});
  counter->second.add();
}

/// The lines of a request that is never committed stay until newer lines displace them.
void node_environment::log_after_commit(log_token& token, log_line line) {
  constexpr std::size_t waiting_lines_max = 4096;
  auto& reports = host_.reports();
  if (token.number == 0) token = {host_.node_name(), host_.incarnation(), ++reports.last_token};
  if (mutant(bug::log_before_commit)) return print_line(host_, line);
  reports.waiting_lines.emplace(token.number, std::move(line));
  if (reports.waiting_lines.size() > waiting_lines_max)
    reports.waiting_lines.erase(reports.waiting_lines.begin());
}

void print_committed_lines(const entity_host& host, std::string_view name, std::string_view value) {
  const stored_position token{value};
  if (name != host.node_name() || token->getBytes() != host.incarnation()) return;
  auto& waiting = host.reports().waiting_lines;
  const auto [first, last] = waiting.equal_range(token->getNumber());
  for (auto each = first; each != last; ++each) print_line(host, each->second);
  waiting.erase(first, last);
}

}  // namespace understudy::entities
