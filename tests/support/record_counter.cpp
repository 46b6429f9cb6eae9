#include "tests/support/record_counter.hpp"

#include "tests/support/record_counter.capnp.h"

using counter::Add;
using counter::Get;
using counter::Total;

understudy::service record_counter_service() {
  understudy::service s{"counter"};
  s.on<Add, Total>([](Add::Reader add) { return add.getName(); },  // the record's key
                   [](understudy::record<Total>& total, Add::Reader add, Total::Builder reply) {
                     total.edit().setValue(total.read().getValue() + add.getAmount());
                     reply.setValue(total.read().getValue());
                   });
  s.on<Get, Total>([](Get::Reader get) { return get.getName(); },
                   [](understudy::record<Total>& total, Get::Reader, Total::Builder reply) {
                     total.read_only();
                     reply.setValue(total.read().getValue());
                   });
  return s;
}
