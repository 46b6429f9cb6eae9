// A shop with polls, people and one parcel. The environment variable RELEASE selects the type of
// the parcel, adds a record with an annotation that cannot take effect, groups some keys, or adds a
// service.
#include <understudy/app.hpp>

#include "tests/actors/replication/multi_writer/crdt/polls.hpp"

#include <capnp/dynamic.h>

#include <cstdlib>

#include "tests/system/upgrade/releases.capnp.h"

namespace releases {

struct poll : understudy::entity<merges::Poll> {
  using requests = understudy::list<merges::Vote>;
  static constexpr bool public_state = true;
  void on(merges::Vote::Reader vote) { merges::apply_vote(vote, edit()); }
};

struct person : understudy::entity<merges::Person> {
  using requests = understudy::list<merges::Person>;
  static constexpr bool public_state = true;
  void on(merges::Person::Reader change) {
    if (change.hasName()) edit().setName(change.getName());
    if (change.hasCity()) edit().setCity(change.getCity());
  }
};

struct payer : person {};

void ship(capnp::DynamicStruct::Builder parcel, std::int64_t debt) {
  parcel.set("status", "shipped");
  parcel.set("debt", debt);
  parcel.set("credit", 5);
}

template <class Stored>
void add_parcel(understudy::service& shop) {
  shop.kind<Stored>("parcel");
  shop.last_write_wins<Stored>();
  shop.on<Ship, merges::Plain>(
      [](Ship::Reader) { return std::string{"p"}; },
      [](understudy::record<Stored>& parcel, Ship::Reader order, merges::Plain::Builder reply) {
        if (order.getDebt() != 0) ship(parcel.edit(), order.getDebt());
        reply.setText(kj::str(parcel.read()));
      });
}

}  // namespace releases

int main(int argc, char** argv) {
  using namespace releases;
  const char* variable = std::getenv("RELEASE");
  const std::string release = variable != nullptr ? variable : "first";
  const std::map<std::string, void (*)(understudy::service&)> parcels{
      {"first", add_parcel<Parcel>},      {"nested", add_parcel<Parcel>},
      {"grouped", add_parcel<Parcel>},    {"noted", add_parcel<Noted>},
      {"counted", add_parcel<Counted>},   {"paid", add_parcel<Paid>},
      {"debtless", add_parcel<Debtless>}, {"swapped", add_parcel<Swapped>},
      {"billing", add_parcel<Parcel>}};
  understudy::service shop{"shop"};
  shop.add<poll>("poll").add<person>("person");
  parcels.at(release)(shop);
  if (release == "nested") shop.kind<merges::Box<merges::Person>>("box");
  if (release == "grouped")
    shop.partition_by([](std::string_view key) { return key.starts_with("cart-") ? "cart" : key; });
  understudy::app application{.name = "shop", .services = {shop}, .version = release};
  if (release == "billing") {
    understudy::service billing{"billing"};
    billing.add<payer>("payer");
    application.services.push_back(billing);
  }
  return understudy::main(argc, argv, application);
}
