#include "actors/failover/active_active/router/target_monitor.hpp"

#include <utility>

namespace understudy {

namespace {

/// A reply to any of this many recent health checks counts. On a slow link, a reply arrives after
/// the next check has been sent.
constexpr std::uint64_t health_check_window = 16;

}  // namespace

target_monitor::target_monitor(client_channel channel, std::string service, target_table& targets,
                               callbacks notify)
    : channel_(std::move(channel)),
      service_(std::move(service)),
      targets_(targets),
      notify_(std::move(notify)),
      ejections_(channel_.node().metrics->make_counter(
          "understudy_router_ejections_total", "Nodes ejected after consecutive failed requests",
          {{"service", service_}})) {}

void target_monitor::set_nodes(const std::vector<peer>& nodes) {
  for (const auto index : targets_.set_nodes(nodes)) notify_.on_target_down(index);
}

void target_monitor::check_all() {
  for (std::size_t index = 0; index < targets_.size(); ++index) {
    auto& peer = targets_[index];
    if (peer.is_removed()) continue;
    if (peer.health.on_check_sent() && peer.ever_connected) report_down(index);
    if (peer.session.is_none())
      open_session(peer);
    else
      send_check(peer);
  }
}

void target_monitor::on_session_opened(message::SessionOpened::Reader reply, node_id from) {
  const auto index = targets_.find(from);
  if (!index) return;
  auto& peer = targets_[*index];
  if (!peer.session.is_none() || reply.getNonce() != peer.session_nonce)
    return;  // A duplicate reply.
  peer.session = {reply.getSession()};
  peer.session_nonce = 0;
  peer.check_nonce_at_open = peer.last_check_nonce;
  peer.draining = false;
  peer.health.on_check_reply(channel_.now());
  // Checks that a target missed before its first session do not cause a slow start.
  if (!std::exchange(peer.ever_connected, true)) peer.health = {};
  log(peer, "target_up");
  notify_.on_target_up();
}

void target_monitor::on_health_reply(message::HealthReply::Reader reply, node_id from) {
  const auto index = targets_.find(from);
  if (!index) return;
  auto& peer = targets_[*index];
  if (peer.last_check_nonce - reply.getNonce() >= health_check_window) return;
  peer.health.on_check_reply(channel_.now());
  peer.draining = reply.getDraining();
  // A check from before the current session says nothing about the current session.
  if (reply.getSessionKnown() || reply.getNonce() <= peer.check_nonce_at_open) return;
  peer.session = {};
  open_session(peer);
}

void target_monitor::on_draining(node_id from) {
  const auto index = targets_.find(from);
  if (!index) return;
  log(targets_[*index], "target_draining");
  targets_[*index].draining = true;
  channel_.send_control<message::DrainAck>(
      from, [](auto) {}, 4);
}

void target_monitor::on_member(const node_status_changed& change) {
  const auto index = targets_.find(change.node);
  if (!index || change.state != node_state::suspected) return;
  if (targets_[*index].health.suspect()) report_down(*index);
}

void target_monitor::on_session_expired(std::size_t index, session_id expired) {
  auto& peer = targets_[index];
  if (peer.session == expired) peer.session = {};
  open_session(peer);
}

void target_monitor::record_failure(std::size_t index) {
  if (!targets_.record_failure(index, channel_.now())) return;
  ejections_.add();
  log(targets_[index], "target_ejected");
}

void target_monitor::send_check(target& peer) {
  // Nonces count up from a random start. The shift leaves room to count without an overflow.
  peer.last_check_nonce = peer.last_check_nonce == 0 ? channel_.node().ports.random->next() >> 1 | 1
                                                     : peer.last_check_nonce + 1;
  const auto fill = [&peer](message::HealthCheck::Builder check) {
    check.setNonce(peer.last_check_nonce);
    check.setSession(peer.session.value);
  };
  channel_.send_control<message::HealthCheck>(peer.node, fill, 8);
}

void target_monitor::open_session(target& peer) {
  if (!peer.session.is_none() || peer.is_removed()) return;
  if (peer.session_nonce == 0) peer.session_nonce = channel_.node().ports.random->next() | 1;
  channel_.send_control<message::OpenSession>(
      peer.node, [&peer](auto request) { request.setNonce(peer.session_nonce); }, 8);
}

void target_monitor::report_down(std::size_t index) {
  log(targets_[index], "target_down");
  notify_.on_target_down(index);
}

void target_monitor::log(const target& peer, std::string_view event) const {
  channel_.node().ports.log->write(severity::info, event,
                                   {{"service", service_}, {"node", peer.name}});
}

}  // namespace understudy
