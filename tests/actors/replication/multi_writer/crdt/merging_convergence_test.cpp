// Randomized convergence test for records with CRDT fields, which handlers edit like plain records.
// The test compares the replicas with a naive reference model. The model keeps every operation
// forever and checks which other operations observed each operation.
#include "actors/replication/multi_writer/crdt/request_view.hpp"
#include "tests/actors/replication/multi_writer/crdt/random_replicas.hpp"
#include "tests/support/soak.hpp"

#include <algorithm>

#include "tests/actors/replication/multi_writer/crdt/merges.capnp.h"

namespace understudy::crdt {
namespace {

const merge_plans& article_plans() {
  static const merge_plans plans = [] {
    service s{"articles"};
    s.kind<merges::Article>("");
    return *merge_plans::from_service(s, conflict_policy::newest);
  }();
  return plans;
}

/// The value of a last-write-wins field and the timestamp of the field's last change.
struct timestamped_field {
  std::string value;
  std::uint64_t since = 0;
};

struct operation {
  std::tuple<std::uint64_t, std::string, origin_id> order;  ///< Timestamp, node and origin.
  seen_numbers seen;
  std::string key;
  bool replaces_all = false;
  bool erases = false;
  timestamped_field title = {};
  timestamped_field author = {};
  std::optional<std::int64_t> adds = {};  ///< The increment of the `reads` counter.
  std::optional<std::int64_t> sets = {};
  /// The changed elements. Tags have keys like "t1", and notes have keys like "n1". nullopt means
  /// removed.
  std::map<std::string, std::optional<std::string>> elements = {};
};

struct article {
  bool exists = false;
  timestamped_field title = {};
  timestamped_field author = {};
  std::int64_t reads = 0;
  std::map<std::string, std::string> elements = {};

  std::string text() const {
    if (!exists) return "none";
    auto all = title.value + "," + author.value + "," + std::to_string(reads);
    for (const auto& [id, value] : elements) all += "," + id + value;
    return all;
  }
};

std::string text_of(record<merges::Article>& found) {
  article read{found.exists()};
  const auto now = found.read();
  read.title.value = now.getTitle().cStr();
  read.author.value = now.getAuthor().cStr();
  read.reads = now.getReads();
  for (const auto each : now.getTags()) read.elements[each.cStr()] = "";
  for (const auto each : now.getNotes())
    read.elements["n" + std::to_string(each.getId())] = each.getText().cStr();
  return read.text();
}

class articles : public random_replicas {
 public:
  using random_replicas::random_replicas;

 private:
  using applied_operations = std::vector<std::pair<dot, const operation*>>;

  article expected_article(const version_vector& applied, const std::string& key) const {
    applied_operations all;
    for (const auto& [id, each] : operations_)
      if (applied.covers(id) && each.key == key) all.emplace_back(id, &each);
    std::ranges::sort(all, std::greater{}, [](const auto& each) { return each.second->order; });
    // Returns true if another operation observed the given operation and then replaced either the
    // whole record or the part that `touches` selects.
    const auto is_replaced = [&](const dot& of, const auto& touches) {
      return std::ranges::any_of(all, [&](const auto& other) {
        return had_seen(other.second->seen, of) &&
               (other.second->replaces_all || touches(*other.second));
      });
    };
    article built;
    std::optional<std::int64_t> set;
    const auto newer = [](timestamped_field& now, const timestamped_field& than) {
      if (than.since > now.since) now = than;
    };
    for (const auto& [id, each] : all) {
      if (!each->erases && !is_replaced(id, [](const operation&) { return true; })) {
        built.exists = true;
        newer(built.title, each->title);
        newer(built.author, each->author);
      }
      const bool reads_stay =
          !is_replaced(id, [](const operation& by) { return by.sets.has_value(); });
      if (reads_stay && each->adds) built.reads += *each->adds;
      if (reads_stay && each->sets && !set) set = each->sets;
      built.exists = built.exists || (reads_stay && (each->adds || each->sets));
      for (const auto& [element, value] : each->elements) {
        const auto touches = [&, &of = element](const operation& by) {
          return by.elements.contains(of);
        };
        if (!value || is_replaced(id, touches)) continue;
        built.exists = true;
        built.elements.try_emplace(element, *value);
      }
    }
    built.reads += set.value_or(0);
    return built;
  }

  void write(replica& at) override {
    const auto timestamp = next_timestamp(at);
    operation built{{timestamp.value, at.name, at.origin}, seen_by(at), below(2) == 0 ? "x" : "y"};
    const auto before = expected_article(at.records.applied(), built.key);
    request_view view{at.records, 0, {}, article_plans()};
    record<merges::Article> target{view, built.key};
    if (!model_is_exact(at)) return;
    ASSERT_EQ(text_of(target), before.text());
    // The write that creates a record is older than any change of the fields that it leaves alone.
    built.title = before.exists ? before.title : timestamped_field{"", 1};
    built.author = before.exists ? before.author : timestamped_field{"", 1};
    change_one(target, before, timestamp.value, built);
    target.flush();
    if (!view.has_changes()) return;
    const auto id = next_id(at);
    const bool adds = built.adds.has_value();
    const auto& key = operations_.emplace(id, std::move(built)).first->second.key;
    commit(at, {id, timestamp, at.name, at.records.applied(), view.changes(id), {}});
    if (adds) expect_compacted(at, id, key);
  }

  bool model_is_exact(const replica& one) const {
    return std::ranges::none_of(operations_, [&](const auto& each) {
      return each.second.replaces_all && one.records.applied().covers(each.first) &&
             missed_stable_entry(each.first, each.second.seen);
    });
  }

  void change_one(record<merges::Article>& target, const article& before, std::uint64_t timestamp,
                  operation& built) {
    const auto text = std::to_string(++texts_);
    const auto dice = below(before.exists ? 13 : 12);
    if (dice == 0) {
      target.erase();
      built.erases = built.replaces_all = true;
      return;
    }
    if (dice == 1) {
      auto fresh = target.reset();
      fresh.setTitle(text);
      fresh.setReads(7);
      fresh.initTags(1).set(0, "t0");
      built.title = {text, timestamp};
      built.author = {"", timestamp};
      built.replaces_all = true;
      built.sets = 7;
      built.elements["t0"] = "";
      return;
    }
    if (dice == 12) {
      (void)target.edit();  // Stores the record unchanged, which must write no element.
    } else if (dice < 6) {
      const auto amount = static_cast<std::int64_t>(below(9)) - 10;
      target.edit().setReads(target.read().getReads() + amount);
      built.adds = amount;
    } else if (dice == 6) {
      target.edit().setTitle(text);
      built.title = {text, timestamp};
    } else if (dice == 7) {
      target.edit().setAuthor(text);
      built.author = {text, timestamp};
    } else if (dice < 10) {
      change_tag(target, before, "t" + std::to_string(below(3)), built);
    } else {
      change_note(target, before, below(2), text, built);
    }
  }

  static void change_tag(record<merges::Article>& target, const article& before,
                         const std::string& tag, operation& built) {
    std::vector<std::string> tags;
    for (const auto each : target.read().getTags()) tags.emplace_back(each.cStr());
    const bool removes = before.elements.contains(tag);
    if (removes)
      std::erase(tags, tag);
    else
      tags.push_back(tag);
    auto list = target.edit().initTags(static_cast<unsigned>(tags.size()));
    for (unsigned i = 0; i < list.size(); ++i) list.set(i, tags[i].c_str());
    built.elements[tag] = removes ? std::nullopt : std::optional<std::string>{""};
  }

  static void change_note(record<merges::Article>& target, const article& before, std::uint64_t id,
                          const std::string& text, operation& built) {
    std::map<std::uint64_t, std::string> notes;
    for (const auto each : target.read().getNotes()) notes[each.getId()] = each.getText().cStr();
    const auto name = "n" + std::to_string(id);
    const bool removes = before.elements.contains(name) && text.back() == '0';
    if (removes)
      notes.erase(id);
    else
      notes[id] = text;
    auto list = target.edit().initNotes(static_cast<unsigned>(notes.size()));
    unsigned i = 0;
    for (const auto& [each, of] : notes) {
      list[i].setId(static_cast<std::uint32_t>(each));
      list[i++].setText(of);
    }
    built.elements[name] = removes ? std::nullopt : std::optional{text};
  }

  void expect_matches_model(const replica& one) override {
    if (!model_is_exact(one)) return;
    std::uint64_t count = 0;
    request_view view{one.records, 0, {}, article_plans()};
    for (const std::string key : {"x", "y"}) {
      record<merges::Article> found{view, key};
      EXPECT_EQ(text_of(found), expected_article(one.records.applied(), key).text())
          << one.name << " " << key;
      count += found.exists() ? 1 : 0;
    }
    EXPECT_EQ(one.records.size(), count);
  }

  std::map<dot, operation> operations_;
  std::uint64_t texts_ = 0;
};

TEST(MergingConvergence, StateDependsOnlyOnTheSetOfAppliedOperations) {
  std::size_t snapshots = 0;
  for (std::uint64_t seed = 0; seed < test::soak_seeds(2000) && !testing::Test::HasFailure();
       ++seed) {
    SCOPED_TRACE(seed);
    articles replicas{seed};
    replicas.run();
    snapshots += replicas.snapshots;
  }
  EXPECT_GT(snapshots, test::soak_seeds(100));
}

}  // namespace
}  // namespace understudy::crdt
