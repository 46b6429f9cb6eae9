#include "actors/replication/leader_follower/membership/configuration.hpp"

#include <understudy/error.hpp>

#include "runtime/core/bytes.hpp"
#include "runtime/core/ensure.hpp"

#include <algorithm>

namespace understudy::raft {

namespace {

using std::chrono::milliseconds;

/// The saved configuration and each of its members begin with a 64-bit and a 32-bit number.
constexpr std::size_t saved_numbers_bytes = sizeof(std::uint64_t) + sizeof(std::uint32_t);

/// Appends `text`, preceded by its length.
void put_text(std::string& to, const std::string& text) {
  put_u32(to, static_cast<std::uint32_t>(text.size()));
  to.append(text);
}

/// Reads the output of put_text(), and removes it from `from`. Returns false if it is malformed.
bool consume_text(std::string_view& from, std::string& out) {
  if (from.size() < sizeof(std::uint32_t)) return false;
  const auto size = get_u32(from.data());
  from.remove_prefix(sizeof(size));
  if (size > member_text_max || size > from.size()) return false;
  out = from.substr(0, size);
  from.remove_prefix(size);
  return true;
}

bool is_voting_kind(member_kind kind) {
  return kind == member_kind::voter || kind == member_kind::witness;
}

bool stores_records(const group_member& member) {
  return member.kind == member_kind::voter || member.kind == member_kind::learner;
}

}  // namespace

// -- One configuration

std::string_view name_of(member_kind kind) {
  switch (kind) {
    case member_kind::voter: return "voter";
    case member_kind::learner: return "learner";
    case member_kind::witness: return "witness";
    case member_kind::witness_learner: return "learner (witness)";
  }
  return "unknown";
}

std::optional<member_kind> member_kind_of(std::uint32_t number) {
  constexpr auto first = static_cast<std::uint32_t>(member_kind::voter);
  constexpr auto last = static_cast<std::uint32_t>(member_kind::witness_learner);
  if (number < first || number > last) return std::nullopt;
  return static_cast<member_kind>(number);
}

group_configuration::group_configuration(log_index index, std::vector<group_member> members,
                                         std::uint64_t assignment_version)
    : index_(index), assignment_version_(assignment_version), members_(std::move(members)) {
  std::sort(members_.begin(), members_.end(),
            [](const group_member& x, const group_member& y) { return x.name < y.name; });

  // The voters come first, so that they are a prefix of `nodes_`.
  for (const auto& member : members_)
    if (is_voting_kind(member.kind)) nodes_.push_back(member.node);
  voter_count_ = nodes_.size();
  for (const auto& member : members_)
    if (!is_voting_kind(member.kind)) nodes_.push_back(member.node);
}

const group_member* group_configuration::find(node_id node) const {
  for (const auto& member : members_)
    if (member.node == node) return &member;
  return nullptr;
}

bool group_configuration::is_voter(node_id node) const {
  const auto end = nodes_.begin() + static_cast<std::ptrdiff_t>(voter_count_);
  return std::find(nodes_.begin(), end, node) != end;
}

bool group_configuration::is_witness(node_id node) const {
  const auto* member = find(node);
  return member != nullptr && !stores_records(*member);
}

std::vector<node_id> group_configuration::voters() const {
  return {nodes_.begin(), nodes_.begin() + static_cast<std::ptrdiff_t>(voter_count_)};
}

void group_configuration::save(std::string& to) const {
  put_u64(to, index_.value);
  put_u32(to, static_cast<std::uint32_t>(members_.size()));
  for (const auto& member : members_) {
    put_u64(to, member.node.value);
    put_u32(to, static_cast<std::uint32_t>(member.kind));
    put_text(to, member.name);
    put_text(to, {});  // Reserved.
  }
  if (assignment_version_ != 0) put_u64(to, assignment_version_);
}

bool group_configuration::load(std::string_view from) {
  // The log index and the number of members.
  if (from.size() < saved_numbers_bytes) return false;
  const log_index index{get_u64(from.data())};
  const auto count = get_u32(from.data() + sizeof(std::uint64_t));
  from.remove_prefix(saved_numbers_bytes);
  if (count > members_max) return false;

  // Each member has an id, a kind, a name and a reserved text.
  std::vector<group_member> members;
  for (std::uint32_t i = 0; i < count; ++i) {
    if (from.size() < saved_numbers_bytes) return false;
    group_member member;
    member.node = {get_u64(from.data())};
    const auto kind = member_kind_of(get_u32(from.data() + sizeof(std::uint64_t)));
    if (!kind) return false;
    member.kind = *kind;
    from.remove_prefix(saved_numbers_bytes);

    std::string reserved;
    if (!consume_text(from, member.name)) return false;
    if (!consume_text(from, reserved)) return false;
    members.push_back(std::move(member));
  }

  // The assignment version is left out if it is 0.
  const bool has_version = from.size() == sizeof(std::uint64_t);
  *this = group_configuration{index, std::move(members), has_version ? get_u64(from.data()) : 0};
  return has_version || from.empty();
}

std::string to_string(const group_configuration& config) {
  std::string text;
  for (const auto kind : {member_kind::voter, member_kind::witness, member_kind::learner,
                          member_kind::witness_learner}) {
    std::string list;
    for (const auto& member : config.members())
      if (member.kind == kind) list += (list.empty() ? "" : ", ") + member.name;
    if (list.empty()) continue;
    if (kind != member_kind::voter)
      list = (text.empty() ? "" : "; ") + std::string{name_of(kind)} + " " + list;
    text += list;
  }
  return text;
}

// -- The history

void configuration_history::set_initial(group_configuration initial) {
  if (history_.front().index().is_none()) history_.front() = std::move(initial);
}

const group_configuration& configuration_history::at(log_index index) const {
  for (auto it = history_.rbegin(); it != history_.rend(); ++it)
    if (it->index() <= index) return *it;
  return history_.front();
}

std::size_t configuration_history::count_after(log_index index) const {
  return static_cast<std::size_t>(
      std::count_if(history_.begin(), history_.end(),
                    [&](const group_configuration& c) { return c.index() > index; }));
}

void configuration_history::append(group_configuration config) {
  ensure(config.index() > latest().index(), config.index().value, latest().index().value);
  history_.push_back(std::move(config));
}

bool configuration_history::truncate_after(log_index last) {
  bool reverted = false;
  while (history_.size() > 1 && history_.back().index() > last) {
    history_.pop_back();
    reverted = true;
  }
  return reverted;
}

void configuration_history::compact(log_index index) {
  while (history_.size() > 1 && history_[1].index() <= index) history_.pop_front();
}

void configuration_history::restore(group_configuration from_snapshot) {
  // No log entry contains a configuration, so the initial members apply.
  if (from_snapshot.index().is_none()) {
    (void)truncate_after(log_index{});
    return;
  }
  history_.clear();
  history_.push_back(std::move(from_snapshot));
}

bool configuration_history::can_campaign(node_id node, log_index commit) const {
  const auto can_campaign_in = [node](const group_configuration& c) {
    return c.is_voter(node) && !c.is_witness(node);
  };
  if (can_campaign_in(latest())) return true;

  // Otherwise only a node whose removal is still uncommitted may campaign, if it could before.
  const bool is_being_removed = latest().find(node) == nullptr && latest().index() > commit;
  if (!is_being_removed || history_.size() < 2) return false;
  return can_campaign_in(history_[history_.size() - 2]);
}

bool configuration_history::is_removed(node_id node, log_index commit) const {
  const auto& committed = at(commit);
  return !committed.index().is_none() && committed.find(node) == nullptr &&
         latest().find(node) == nullptr;
}

// -- The rules for a change

namespace rules {

namespace {

std::string millis_text(duration length) {
  return std::to_string(length / milliseconds{1}) + " ms";
}

/// Checks that the learner `node` is ready for its promotion.
status check_promotion(const conf_change_spec& change, const conf_change_context& context,
                       node_id node) {
  const auto it = std::find_if(context.followers.begin(), context.followers.end(),
                               [&](const auto& other) { return other.node == node; });
  if (it == context.followers.end() || !it->reachable)
    return failure{
        errc::conflict,
        change.name +
            " is unreachable from the leader: check that the node is running and its address is "
            "correct"};
  if (it->recovering)
    return failure{errc::conflict,
                   change.name + " has not caught up yet: it is still being sent the records"};
  if (it->lag > context.lag_max)
    return failure{errc::conflict, change.name + " lags " + millis_text(it->lag) +
                                       "; it is promoted once that is at most " +
                                       millis_text(context.lag_max)};
  return done{};
}

/// Returns true if a majority of the proposed voters is reachable and not recovering, so that the
/// group can still commit after the change.
bool has_live_majority(const group_configuration& proposed, const conf_change_context& context) {
  std::size_t reachable_voters = proposed.is_voter(context.leader) ? 1 : 0;
  for (const auto& other : context.followers)
    if (proposed.is_voter(other.node) && other.reachable && !other.recovering) ++reachable_voters;
  return reachable_voters >= majority(proposed.voter_count());
}

conf_change_decision reject(std::string text) {
  return {conf_change_outcome::rejected, std::move(text), {}};
}

/// Returns the decision to propose the configuration of `members`.
conf_change_decision propose_members(std::vector<group_member> members) {
  return {conf_change_outcome::propose, {}, std::move(members)};
}

/// Returns the decision that the change is valid, but cannot begin yet.
conf_change_decision postpone_change(std::string text) {
  return {conf_change_outcome::retry_later, std::move(text), {}};
}

/// Returns true if every majority includes a voter that stores records. Otherwise witnesses alone
/// could commit an entry whose data no replica has.
bool every_majority_has_records(const group_configuration& proposed) {
  const auto witnesses = std::ranges::count_if(proposed.members(), [](const group_member& each) {
    return each.kind == member_kind::witness;
  });
  return static_cast<std::size_t>(witnesses) < majority(proposed.voter_count());
}

conf_change_decision reject_too_many_witnesses(const group_configuration& proposed) {
  return reject("too many witnesses: in the configuration " + to_string(proposed) +
                ", a majority could consist of witnesses, which store no records. Join a node "
                "that stores records, or remove a witness");
}

conf_change_decision check_add(const group_configuration& current, const conf_change_spec& change) {
  if (current.find(node_id_of(change.name)) != nullptr)
    return reject(change.name + " is a member already");
  if (current.members().size() >= members_max)
    return reject("the group has " + std::to_string(members_max) +
                  " members: no more can be added");

  // A new member starts as a learner, so that no quorum waits for it while it catches up.
  auto members = current.members();
  const auto kind = change.witness ? member_kind::witness_learner : member_kind::learner;
  members.push_back({node_id_of(change.name), change.name, kind});
  return propose_members(std::move(members));
}

conf_change_decision check_promote(const group_configuration& current,
                                   const conf_change_spec& change,
                                   const conf_change_context& context) {
  const auto node = node_id_of(change.name);
  const auto* member = current.find(node);
  if (member == nullptr || is_voting_kind(member->kind))
    return reject(change.name + " is not a learner");
  const auto kind = stores_records(*member) ? member_kind::voter : member_kind::witness;
  if (const auto ready = check_promotion(change, context, node); !ready)
    return reject(ready.error().text);

  // The group must still be safe, and able to commit, with the additional voter.
  auto members = current.members();
  for (auto& each : members)
    if (each.node == node) each.kind = kind;
  const group_configuration proposed{log_index{}, members};
  if (!every_majority_has_records(proposed)) return reject_too_many_witnesses(proposed);
  if (!has_live_majority(proposed, context))
    return reject("promoting " + change.name +
                  " would leave the group without a quorum: no majority of " + to_string(proposed) +
                  " is reachable. Start the other nodes first");
  return propose_members(std::move(members));
}

conf_change_decision check_remove(const group_configuration& current,
                                  const conf_change_spec& change,
                                  const conf_change_context& context) {
  // An initial member that left the cluster before the group's first entry is named by its id.
  const auto named = std::ranges::find(current.members(), change.name, &group_member::name);
  const auto node = named != current.members().end() ? named->node : node_id_of(change.name);
  const auto* member = current.find(node);
  if (member == nullptr) return reject(change.name + " is not a member");

  // The group must still be safe, and able to commit, without the member.
  auto members = current.members();
  std::erase_if(members, [&](const group_member& each) { return each.node == node; });
  const group_configuration proposed{log_index{}, members};
  const auto keeps_records = [](const group_member& each) {
    return each.kind == member_kind::voter;
  };
  if (std::ranges::none_of(members, keeps_records))
    return reject(change.name + " is the last voter: join another node first");
  if (!every_majority_has_records(proposed)) return reject_too_many_witnesses(proposed);
  if (current.is_voter(node) && !has_live_majority(proposed, context))
    return reject("removing " + change.name +
                  " would leave the group without a quorum: no majority of " + to_string(proposed) +
                  " is reachable. Start the other nodes first");
  if (node == context.leader)
    return reject(change.name + " is the leader and must transfer leadership first");
  return propose_members(std::move(members));
}

conf_change_decision check_action(const group_configuration& current,
                                  const conf_change_spec& change,
                                  const conf_change_context& context) {
  switch (change.action) {
    case conf_change_action::add: return check_add(current, change);
    case conf_change_action::promote: return check_promote(current, change, context);
    case conf_change_action::remove: return check_remove(current, change, context);
    case conf_change_action::keep: break;
  }
  return propose_members(current.members());
}

}  // namespace

conf_change_decision check_conf_change(const group_configuration& current,
                                       const conf_change_spec& change,
                                       const conf_change_context& context) {
  auto decision = check_action(current, change, context);
  if (decision.outcome != conf_change_outcome::propose) return decision;

  // An earlier leader may have begun a change that this leader has never seen. A commit in this
  // epoch rules out that such a change is committed later.
  if (!context.own_epoch_committed)
    return postpone_change("the leader is new and has not committed anything yet");

  // Two changes at once could yield two majorities that do not overlap.
  if (current.index() > context.commit)
    return postpone_change("another membership change is in progress");
  return decision;
}

}  // namespace rules
}  // namespace understudy::raft
