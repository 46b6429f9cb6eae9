#include "runtime/node/node_actor.hpp"

#include <bit>
#include <utility>

namespace us {

node_actor::node_actor(caf::actor_config& config, node_ptr node)
    : loop_actor(config, node->loop), node_(std::move(node)) {
  set_exception_handler([this](std::exception_ptr& thrown) { return ended_by(thrown); });
}

node_actor::~node_actor() = default;

caf::error node_actor::ended_by(const std::exception_ptr& thrown) {
  std::string text = "unknown exception";
  try {
    std::rethrow_exception(thrown);
  } catch (const std::exception& e) {
    text = e.what();
  } catch (...) {  // the text says so
  }
  node_->ports.log->write(severity::error, "actor_failed", {{"why", text}});
  return caf::make_error(caf::sec::runtime_error, std::move(text));
}

void node_actor::after_poll(std::function<void()> f) {
  if (node_->loop == nullptr) return after(duration{1}, std::move(f));  // no sockets: simulation
  post_after_poll(*node_->loop, handle(), task{[this, f = std::move(f)] { defer(f); }});
}

void node_actor::fail(std::string reason) {
  quit(caf::make_error(caf::sec::runtime_error, std::move(reason)));
}

void node_actor::when_stopped(std::function<void()> f) {
  set_exit_handler([this, f = std::move(f)](const caf::exit_msg& exit) {
    if (exit.reason == caf::exit_reason::kill) return quit(exit.reason);
    if (!std::exchange(stopping_, true)) f();
  });
}

void node_actor::on_exit() {
  table_ = former_ = {};
  others_ = {};
}

void node_actor::listen_as(actor_key key) {
  key_ = key;
  node_->directory->add(key, handle());
  attach_functor([node = node_, key, self = caf::actor_cast<caf::actor_addr>(this)] {
    auto who = node->directory->find(key);
    if (who && who.address() == self) node->directory->remove(key, who);
  });
}

void node_actor::show(const inspected& replica) {
  if (!node_->inspection) return;
  node_->inspection->add(replica);
  when_reached([by = node_->inspection] { by->reach(); });
}

void node_actor::hide(const inspected& replica) {
  if (node_->inspection) node_->inspection->remove(replica);
}

caf::behavior node_actor::serve(dispatch_table table, local_handlers more,
                                std::function<void(const frame&)> others) {
  former_ = std::exchange(table_, std::move(table));
  others_ = std::move(others);
  receive_directly(true);
  return {[this, more = std::move(more)](const local_message& what) {
    if (!more.take(what))
      node_->ports.log->write(severity::warning, "message_not_taken", {{"type", what.type_name()}});
  }};
}

void node_actor::receive(const frame& f) {
  switch (table_.dispatch(f)) {
    case dispatch_result::handled: return;
    case dispatch_result::unknown_type:
      return others_ ? others_(f) : report_dropped(*node_, f, "unknown_type");
    case dispatch_result::malformed: return report_dropped(*node_, f, "malformed");
  }
}

void report_dropped(const node_context& node, const frame& f, std::string_view reason) {
  auto dropped = node.metrics->make_counter("understudy_frames_dropped_total",
                                            "Frames that were not delivered",
                                            {{"reason", std::string{reason}}});
  dropped.add();
  // Who sends a million wrong frames gets them counted, not a million lines.
  const auto count = static_cast<std::uint64_t>(dropped.value());
  if (count > 16 && !std::has_single_bit(count)) return;
  // Frames for an actor that has ended, or has not started, are how every stop and start looks.
  auto level = reason == "no_actor" ? severity::debug : severity::warning;
  node.ports.log->write(level, "frame_dropped",
                        {{"reason", std::string{reason}},
                         {"type", f.type()},
                         {"from", node.name_of(f.head().from.node)},
                         {"count", count}});
}

}  // namespace us
