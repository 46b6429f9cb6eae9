#include "runtime/node/settings/node_settings.hpp"

#include "runtime/config_file/config_origin.hpp"
#include "runtime/core/config/node_endpoints.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

bool has_port_beyond_loopback(const cluster_config& config) {
  for (const auto& node : config.nodes)
    for (const auto& [key, address] : client_ports(node))
      if (!address.is_loopback()) return true;
  return false;
}

bool has_plain_port_beyond_loopback(const cluster_config& config) {
  return config.insecure && !config.uses_tls() && has_port_beyond_loopback(config);
}

}  // namespace

bool needs_new_files(const service_config& started, const cluster_config& next) {
  const auto* changed = next.find_service(started.name);
  return changed != nullptr && !has_same_layout(started, *changed);
}

node_settings::node_settings(cluster_config started, start_plan plan, understudy::repair repair,
                             std::shared_ptr<user_directory> users, std::shared_ptr<log_sink> log)
    : started_(std::move(started)),
      plan_(std::move(plan)),
      repair_(std::move(repair)),
      users_(std::move(users)),
      log_(std::move(log)),
      snapshot_rate_(started_.log.snapshot_rate),
      move_rate_(started_.moves.bytes_per_second),
      file_access_(plan_.file_access),
      awaits_insecure_(plan_.source != settings_source::stored &&
                       has_plain_port_beyond_loopback(started_)),
      edit_(plan_.edit),
      current_(std::make_shared<const snapshot>(snapshot{
          {origin_of(started_).settings.text()}, {}, origin_of(started_).settings, started_})) {
  step = plan_.knows_cluster ? file_action::await_start : file_action::none;
  is_recording_start = plan_.has_other_source && !plan_.record.is_proven;

  // The cluster exists, and its rules may be stricter than those with which the node has started.
  if (plan_.knows_cluster && file_access_) {
    users_->await_cluster(user_role::none);
    return;
  }

  // Until the node has a view, its own users file decides who may run `init`. That file may be old,
  // but the node serves no data meanwhile, and follow() cancels the requests whose rights have
  // ended. A node with a stored view ignores the file's users, and waits for the cluster's.
  const auto anonymous = anonymous_role_of(started_);
  const bool uses_own = started_.users.empty() || !plan_.has_stored_view;
  auto own =
      user_table::parse(uses_own ? origin_of(started_).file_users : "", started_.users, anonymous);
  if (own && uses_own)
    users_->replace(std::move(*own));
  else
    users_->await_cluster(anonymous);
}

bool node_settings::runs_unstored_file() const {
  const auto now = step.load();
  return plan_.source != settings_source::stored && now != file_action::none &&
         now != file_action::record;
}

std::shared_ptr<const node_settings::snapshot> node_settings::current() const {
  const std::lock_guard lock{mutex_};
  return current_;
}

shared_settings node_settings::parse(const std::string& text) const {
  for (const auto& known : {plan_.stored, current()->values})
    if (known.text() == text) return known;
  return upgrade_stored(text);
}

shared_settings node_settings::interpret(const std::string& text) const {
  return with_references(parse(text), plan_.file.settings);
}

void node_settings::follow(const cluster_view& view) {
  if (view.version < followed_version_) return;
  followed_version_ = view.version;

  // Most views change neither the settings nor the users.
  auto shared = repair_.applied_to({.settings = view.settings, .users = view.users});
  const auto values = interpret(shared.settings.text);
  shared.settings.text = values.text();
  const auto previous = current();
  if (has_followed_ && shared.settings == previous->settings && shared.users == previous->users)
    return;
  auto next = *previous;
  next.settings = shared.settings;
  next.users = shared.users;
  next.values = values;
  if (values.access() != previous->values.access()) next.access_version = next.settings.version;
  adopt_settings(next);
  adopt_access(next);
  has_followed_ = true;
  const std::lock_guard lock{mutex_};
  current_ = std::make_shared<const snapshot>(std::move(next));
}

/// Derives the rest of `next` from its settings, and applies the rates that may change while
/// the node runs.
void node_settings::adopt_settings(snapshot& next) {
  // The cluster may not have committed a service yet that this node is the first to run.
  const auto settings = with_removed_services(next.values, origin_of(started_).settings);

  // Only a key that this node uses, and cannot follow while it runs, calls for a restart.
  auto differences = compare_settings(origin_of(started_).settings, settings);
  std::erase_if(differences, [this](const settings_difference& each) {
    return each.is_live() || !each.is_used_by(started_);
  });
  next.restart_keys = keys_of(differences);

  // Settings that only a newer version can parse leave the previous ones in effect.
  const auto& parsed = settings.tables();
  if (!parsed) {
    log_->write(severity::error, "settings_rejected", {{"reason", parsed.error().text}});
    return;
  }
  next.parsed = *parsed;
  snapshot_rate_.set(next.parsed.log.snapshot_rate);
  move_rate_.set(next.parsed.moves.bytes_per_second);

  // The node cannot wait for the operator's restart if it has guessed the settings from its file,
  // or if its replicas have the wrong files.
  const bool has_guessed_wrong = !has_followed_ && !plan_.has_stored_view && !differences.empty();
  const bool has_wrong_files = std::ranges::any_of(
      started_.services,
      [&next](const service_config& each) { return needs_new_files(each, next.parsed); });
  if (has_guessed_wrong || has_wrong_files) next.needs_new_start = true;
}

/// Applies the access rules and the users of `next`.
void node_settings::adopt_access(snapshot& next) {
  const auto& stored = next.values.access();
  if (file_access_ && stricter_of(stored, *file_access_) == stored) file_access_.reset();
  if (stored.allows_plain_text) awaits_insecure_ = false;

  const access_texts cluster{next.values, {next.users.text, "the cluster's users"}};
  const auto& edited = next.access.emplace(apply_file_edit(edit_, cluster, plan_.file.path));
  edit_.before = edited.settled;
  auto rules = file_access_ ? stricter_of(edited.rules, *file_access_) : edited.rules;
  // A valid file without `insecure` has TLS and access rules for each port beyond loopback.
  const bool is_protected = started_.uses_tls() && plan_.file.error.empty();
  has_withdrawn_insecure_ = stored.allows_plain_text && !rules.allows_plain_text && !is_protected &&
                            has_port_beyond_loopback(started_);
  next.parsed.http_hosts = rules.http_hosts;
  next.parsed.http_origins = rules.http_origins;
  // A node that knew no cluster has only guessed its rules, which the next start corrects.
  if (file_access_ && !plan_.knows_cluster) next.needs_new_start = true;

  // Suppose that a file has added users, and has moved `admin` off loopback. If node c then commits
  // the earlier file, nodes a and b still listen at the new addresses, and must stay closed.
  const bool follows_file = plan_.file.is_applied && !plan_.file.settings.empty();
  if (follows_file && !next.users.text.empty())
    rules.anonymous = std::min(rules.anonymous, plan_.file.settings.access().anonymous);

  if (!edited.users.error.empty()) {
    log_->write(severity::error, "users_rejected", {{"reason", edited.users.error}});
    return;
  }
  auto table = edited.users.table;
  table.set_anonymous_role(rules.anonymous);
  const bool awaits_first_users = rules.anonymous < stored.anonymous && table.users().empty();
  if (refuses_clients())
    users_->adopt_from_cluster(user_table::pending(user_role::none));
  else if (awaits_first_users)
    users_->adopt_from_cluster(user_table::pending(rules.anonymous));
  else
    users_->adopt_from_cluster(std::move(table));
}

}  // namespace understudy
