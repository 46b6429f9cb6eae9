#include "tests/swarm/large_data_drill.hpp"

#include <understudy/testing.hpp>

#include <fmt/format.h>

#include <map>
#include <set>

#include "tests/swarm/work.capnp.h"

namespace understudy::swarm {
namespace large_data {
namespace {

using action = Revise::Action;

/// Gives each list more than the 16 KB from which a merged record is cached.
constexpr unsigned element_count = 600;
constexpr unsigned record_count = 6000;  ///< More than one chunk of a scan.
constexpr unsigned rounds = 12;

std::string name_of(unsigned number) {
  return fmt::format("name-{}", number);
}

struct catalog : entity<Catalog> {
  using requests = list<Revise, Browse>;

  void on(Revise::Reader change) {
    const auto text = change.getText();
    switch (change.getAction()) {
      case action::TOUCH: return edit().setTouches(read().getTouches() + 1);
      case action::VOTE: return vote(entry(change.getNumber()));
      case action::RELABEL: return entry(change.getNumber()).setLabel(text);
      case action::ADD_NAME: return set_names(append(read().getNames(), text));
      case action::REMOVE_NAME:
        return set_names(erase_if(read().getNames(), [text](auto each) { return each == text; }));
      case action::RETITLE: return edit().setTitle(text);
      case action::FILL: return fill();
    }
  }
  void on(Browse::Reader, Catalog::Builder reply) const {
    reply.setTouches(read().getTouches());
    reply.setTitle(read().getTitle());
    reply.setNames(read().getNames());
    reply.setEntries(read().getEntries());
  }

  Catalog::Entry::Builder entry(unsigned id) {
    for (auto each : edit().getEntries())
      if (each.getId() == id) return each;
    throw rejected{"the entry is missing"};
  }
  static void vote(Catalog::Entry::Builder chosen) { chosen.setVotes(chosen.getVotes() + 1); }
  void set_names(const auto& changed) { edit().setNames(changed); }
  void fill() {
    auto all_names = edit().initNames(element_count);
    auto entries = edit().initEntries(element_count);
    for (unsigned i = 0; i < element_count; ++i) {
      all_names.set(i, name_of(i));
      entries[i].setId(i);
    }
  }
};

/// The rows count from 1.
struct feed : entity<Exporter> {
  using requests = list<Extend, Follow>;
  using tables = list<table<Total, "rows">>;

  void on(Extend::Reader extend) {
    for (unsigned i = 0; i < extend.getCount(); ++i) {
      edit().setSent(read().getSent() + 1);
      rows<Total>().append().setValue(static_cast<std::int64_t>(read().getSent()));
    }
    rows<Total>().trim(extend.getKept());
  }
  void on(Follow::Reader follow, Followed::Builder reply) const {
    const auto page = rows<Total>().after(follow.getCursor(), 15);
    if (follow.getLooksForGap()) reply.setHasGap(page.has_gap());
    reply.setCursor(page.cursor());
    auto values = reply.initValues(page.size());
    for (unsigned i = 0; i < page.size(); ++i) values.set(i, page[i].value.getValue());
  }
};

service sweep_service() {
  service totals{"totals"};
  totals.on<Extend, no_reply>([](records<Total>& all, Extend::Reader, no_reply::Builder) {
    for (unsigned i = 0; i < record_count; ++i) all[name_of(i)].edit().setValue(1);
  });
  totals.on<Sweep, Swept>([](records<Total>& all, Sweep::Reader sweep, Swept::Builder reply) {
    reply.setCursor(all.scan(sweep.getCursor(), [&](std::string_view key, Total::Reader total) {
      all[key].edit().setValue(total.getValue() + 1);
      reply.setSum(reply.getSum() + total.getValue());
    }));
  });
  return totals;
}

struct catalog_model {
  std::int64_t touches = 0;
  std::string title;
  std::set<std::string> names;
  std::map<unsigned, std::pair<std::int64_t, std::string>> entries;  ///< The votes and the label.

  static catalog_model of(Catalog::Reader state) {
    catalog_model model{state.getTouches(), state.getTitle(), {}, {}};
    for (const auto each : state.getNames()) model.names.insert(each);
    for (const auto each : state.getEntries())
      model.entries[each.getId()] = {each.getVotes(), each.getLabel()};
    return model;
  }
  bool operator==(const catalog_model&) const = default;
};

class drill {
 public:
  explicit drill(const large_data_plan& plan)
      : plan_(plan),
        random_(plan.seed),
        cluster_({.seed = plan.seed, .replication = plan.replication}, program()) {
    cluster_.allow_failure("has_gap()");
    cluster_.advance(3s);
  }

  std::string run() {
    auto problem = find_wrong_catalog();
    if (problem.empty() && has_tables()) problem = find_unnoticed_gap();
    return problem.empty() ? find_wrong_sweep() : problem;
  }

 private:
  bool has_tables() const { return plan_.replication == replication_pattern::leader_follower; }

  app program() const {
    service entities{"entities"};
    entities.add<catalog>("catalog");
    if (has_tables()) entities.add<feed>("feed");
    return {.name = "large", .services = {sweep_service(), entities}};
  }

  unsigned below(unsigned count) { return static_cast<unsigned>(random_.next() % count); }
  simulated_client& any_client() { return cluster_.client_at(one_of(random_, cluster_.nodes())); }

  void settle() {
    cluster_.advance(300ms);
    if (!plan_.restarts || below(4) != 0) return;
    cluster_.node(one_of(random_, cluster_.nodes())).restart();
    cluster_.advance(5s);
  }

  call_result<message::Empty> revise(const std::string& node, action what, unsigned number = 0,
                                     const std::string& text = {}) {
    return cluster_.client_at(node).call<Revise>(ref<catalog>{"one"}, [&](Revise::Builder out) {
      out.setAction(what);
      out.setNumber(number);
      out.setText(text);
    });
  }

  /// Changes that run side by side must commute, so each node has its own elements and labels, and
  /// only the first sets the title.
  call_result<message::Empty> revise_at_random(unsigned writer) {
    const auto what = static_cast<action>(below(writer == 0 ? 6 : 5));
    const auto number = what == action::VOTE ? below(5) : 3 * below(element_count / 3) + writer;
    auto text = std::string(below(2000), 'x');
    if (what == action::ADD_NAME) text = name_of(element_count + ++added_names_);
    if (what == action::REMOVE_NAME) text = name_of(number);

    switch (what) {
      case action::TOUCH: ++model_.touches; break;
      case action::VOTE: ++model_.entries[number].first; break;
      case action::RELABEL: model_.entries[number].second = text; break;
      case action::ADD_NAME: model_.names.insert(text); break;
      case action::REMOVE_NAME: model_.names.erase(text); break;
      default: model_.title = text;
    }
    return revise(cluster_.nodes().at(writer), what, number, text);
  }

  std::string find_wrong_catalog() {
    if (!revise("a", action::FILL).wait().done()) return "a large state cannot be written";
    for (unsigned i = 0; i < element_count; ++i) {
      model_.names.insert(name_of(i));
      model_.entries[i] = {};
    }
    for (unsigned round = 0; round < rounds; ++round) {
      settle();
      std::vector<call_result<message::Empty>> calls;
      for (const unsigned writer : {0U, 1U, 2U}) calls.push_back(revise_at_random(writer));
      for (auto& each : calls)
        if (!each.wait().done())
          return "a change of a large state fails\n  " + each.error_message();

      settle();
      const auto shown = any_client().call<Browse>(ref<catalog>{"one"}).wait();
      if (!shown.done() || catalog_model::of(shown.reply()) != model_)
        return fmt::format("a large state differs from its model\n  in round {}", round);
    }
    return {};
  }

  std::string find_unnoticed_gap() {
    std::string cursor;
    std::int64_t last_seen = 0;
    for (unsigned round = 0; round < rounds; ++round) {
      const auto extend = [this](Extend::Builder out) {
        out.setCount(1 + below(20));
        out.setKept(1 + below(30));
      };
      if (!any_client().call<Extend>(ref<feed>{"one"}, extend).wait().done())
        return "a table cannot be extended";
      settle();

      const auto follow = [&](bool looks_for_gap) {
        const auto fill = [&](Follow::Builder out) {
          out.setCursor(cursor);
          out.setLooksForGap(looks_for_gap);
        };
        return any_client().call<Follow>(ref<feed>{"one"}, fill).wait();
      };
      const auto careless = follow(false);
      const auto careful = follow(true);
      if (!careful.done()) return "a table cannot be read\n  " + careful.error_message();
      const auto values = careful.reply().getValues();
      const bool has_missed = last_seen != 0 && values[0] != last_seen + 1;
      if (has_missed && !careful.reply().getHasGap()) return "a page hides its gap";
      if (has_missed == careless.done()) return "a careless reader fails, but not at a gap";
      last_seen = values[values.size() - 1];
      if (last_seen - values[0] + 1 != values.size()) return "a page lacks a row";
      cursor = careful.reply().getCursor();
    }
    return {};
  }

  std::string find_wrong_sweep() {
    if (!any_client().call<Extend, no_reply>([](auto) {}).wait().done())
      return "many records cannot be written";
    for (const std::int64_t value : {1, 2}) {
      std::int64_t sum = 0;
      std::uint32_t cursor = 0;
      do {
        settle();
        const auto fill = [cursor](Sweep::Builder out) { out.setCursor(cursor); };
        const auto swept = any_client().call<Sweep, Swept>(fill).wait();
        if (!swept.done()) return "a scan fails\n  " + swept.error_message();
        sum += swept.reply().getSum();
        cursor = swept.reply().getCursor();
      } while (cursor != 0);
      if (sum != value * record_count) return "a scan does not visit each record once";
    }
    return {};
  }

  large_data_plan plan_;
  sim::random_stream random_;
  catalog_model model_;
  unsigned added_names_ = 0;
  simulated_cluster cluster_;
};

}  // namespace
}  // namespace large_data

large_data_plan draw_large_data_plan(choices& draw) {
  using pattern = replication_pattern;
  return {.seed = draw.stream("large_data").next(),
          .replication = draw.pick("large_data.writers", pattern::leader_follower,
                                   {pattern::leader_leader, pattern::leaderless}, 0.6),
          .restarts = draw.on("large_data.restart")};
}

std::string find_wrong_large_data(const large_data_plan& plan) {
  return large_data::drill{plan}.run();
}

}  // namespace understudy::swarm
