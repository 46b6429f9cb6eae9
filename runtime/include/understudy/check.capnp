@0xb3c8e5a17f04d926;
# Schema annotations that relax the checks of a request.
#
#   using Check = import "/understudy/check.capnp";
#
#   struct Report { celsius @0 :Float64 $Check.allowNonFinite; }

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::check");

annotation allowNonFinite @0xc7e2940b5da1f683 (field) :Void;
# Lets a request have NaN or an infinity in a floating-point field, or in a list of such numbers.
# Otherwise a request that clients may send is refused, because NaN passes each check of the form
# `if (amount <= 0) throw ...`.
