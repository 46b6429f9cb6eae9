// Records whose fields merge, written by handlers that know nothing of it, against a second, naive
// implementation: it keeps every operation for ever and asks of each which others had seen it.
#include "runtime/crdt/request_view.hpp"
#include "tests/crdt/random_replicas.hpp"

#include <algorithm>

#include "tests/crdt/merges.capnp.h"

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

/// A field's value, and when it was changed last.
struct aged {
  std::string value;
  std::uint64_t since = 0;
};

struct operation {
  std::tuple<std::uint64_t, std::string, origin_id> order;  ///< stamp, node, origin
  seen_numbers seen;
  std::string key;
  bool replaces_all = false;
  bool erases = false;
  aged title = {};
  aged author = {};
  std::optional<std::int64_t> adds = {};  ///< to the reads
  std::optional<std::int64_t> sets = {};
  /// Tags as "t1", notes as "n1"; nullopt: removed.
  std::map<std::string, std::optional<std::string>> elements = {};
};

struct article {
  bool exists = false;
  aged title = {};
  aged author = {};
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

  article naive(const version_vector& applied, const std::string& key) const {
    applied_operations all;
    for (const auto& [id, each] : operations_)
      if (applied.covers(id) && each.key == key) all.emplace_back(id, &each);
    std::ranges::sort(all, std::greater{}, [](const auto& each) { return each.second->order; });
    /// Whether some operation replaced that part of it knowingly.
    const auto taken = [&](const dot& of, const auto& touches) {
      return std::ranges::any_of(all, [&](const auto& other) {
        return had_seen(other.second->seen, of) &&
               (other.second->replaces_all || touches(*other.second));
      });
    };
    article made;
    std::optional<std::int64_t> set;
    const auto newer = [](aged& now, const aged& than) {
      if (than.since > now.since) now = than;
    };
    for (const auto& [id, each] : all) {
      if (!each->erases && !taken(id, [](const operation&) { return true; })) {
        made.exists = true;
        newer(made.title, each->title);
        newer(made.author, each->author);
      }
      const bool reads_stay = !taken(id, [](const operation& by) { return by.sets.has_value(); });
      if (reads_stay && each->adds) made.reads += *each->adds;
      if (reads_stay && each->sets && !set) set = each->sets;
      made.exists = made.exists || (reads_stay && (each->adds || each->sets));
      for (const auto& [element, value] : each->elements) {
        const auto touches = [&, &of = element](const operation& by) {
          return by.elements.contains(of);
        };
        if (!value || taken(id, touches)) continue;
        made.exists = true;
        made.elements.try_emplace(element, *value);
      }
    }
    made.reads += set.value_or(0);
    return made;
  }

  void write(replica& at) override {
    const auto stamp = next_stamp(at);
    operation made{{stamp.value, at.name, at.origin}, seen_by(at), below(2) == 0 ? "x" : "y"};
    const auto before = naive(at.records.applied(), made.key);
    request_view view{at.records, 0, {}, article_plans()};
    record<merges::Article> target{view, made.key};
    ASSERT_EQ(text_of(target), before.text());
    made.title = before.exists ? before.title : aged{"", stamp.value};
    made.author = before.exists ? before.author : aged{"", stamp.value};
    change_one(target, before, stamp.value, made);
    target.flush();
    if (!view.has_changes()) return;
    const auto id = next_id(at);
    operations_.emplace(id, std::move(made));
    commit(at, {id, stamp, at.name, at.records.applied(), view.changes(id), {}});
  }

  void change_one(record<merges::Article>& target, const article& before, std::uint64_t stamp,
                  operation& made) {
    const auto text = std::to_string(++texts_);
    const auto dice = below(12);
    if (dice == 0) {
      target.erase();
      made.erases = made.replaces_all = true;
      return;
    }
    if (dice == 1) {
      auto fresh = target.reset();
      fresh.setTitle(text);
      fresh.setReads(7);
      fresh.initTags(1).set(0, "t0");
      made.title = {text, stamp};
      made.author = {"", stamp};
      made.replaces_all = true;
      made.sets = 7;
      made.elements["t0"] = "";
      return;
    }
    if (dice < 6) {
      const auto amount = static_cast<std::int64_t>(below(9)) - 10;
      target.edit().setReads(target.read().getReads() + amount);
      made.adds = amount;
    } else if (dice == 6) {
      target.edit().setTitle(text);
      made.title = {text, stamp};
    } else if (dice == 7) {
      target.edit().setAuthor(text);
      made.author = {text, stamp};
    } else if (dice < 10) {
      change_tag(target, before, "t" + std::to_string(below(3)), made);
    } else {
      change_note(target, before, below(2), text, made);
    }
  }

  static void change_tag(record<merges::Article>& target, const article& before,
                         const std::string& tag, operation& made) {
    std::vector<std::string> tags;
    for (const auto each : target.read().getTags()) tags.emplace_back(each.cStr());
    const bool removes = before.elements.contains(tag);
    if (removes)
      std::erase(tags, tag);
    else
      tags.push_back(tag);
    auto list = target.edit().initTags(static_cast<unsigned>(tags.size()));
    for (unsigned i = 0; i < list.size(); ++i) list.set(i, tags[i].c_str());
    made.elements[tag] = removes ? std::nullopt : std::optional<std::string>{""};
  }

  static void change_note(record<merges::Article>& target, const article& before, std::uint64_t id,
                          const std::string& text, operation& made) {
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
    made.elements[name] = removes ? std::nullopt : std::optional{text};
  }

  void expect_right(const replica& one) override {
    std::uint64_t count = 0;
    request_view view{one.records, 0, {}, article_plans()};
    for (const std::string key : {"x", "y"}) {
      record<merges::Article> found{view, key};
      EXPECT_EQ(text_of(found), naive(one.records.applied(), key).text()) << one.name << " " << key;
      count += found.exists() ? 1 : 0;
    }
    EXPECT_EQ(one.records.size(), count);
  }

  std::map<dot, operation> operations_;
  std::uint64_t texts_ = 0;
};

TEST(MergingConvergence, WhatIsThereFollowsFromTheSetOfOperations) {
  std::size_t snapshots = 0;
  for (std::uint64_t seed = 0; seed < 2000 && !testing::Test::HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    articles replicas{seed};
    replicas.run();
    snapshots += replicas.snapshots;
  }
  EXPECT_GT(snapshots, 100u);
}

}  // namespace
}  // namespace understudy::crdt
