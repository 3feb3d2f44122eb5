//go:build linux

package kubelab

import (
	"context"
	"errors"
	"fmt"

	authorizationv1 "k8s.io/api/authorization/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Grant replaces the user's permissions in a namespace and waits until the new ones apply.
func (c *Cluster) Grant(ctx context.Context, user, namespace string, rules []rbacv1.PolicyRule) error {
	meta := metav1.ObjectMeta{Name: user, Namespace: namespace}
	roles, bindings := c.Admin.RbacV1().Roles(namespace), c.Admin.RbacV1().RoleBindings(namespace)
	role := &rbacv1.Role{ObjectMeta: meta, Rules: rules}
	_, err := roles.Create(ctx, role, metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) {
		if _, err = roles.Update(ctx, role, metav1.UpdateOptions{}); err != nil {
			return err
		}
		return c.waitGranted(ctx, user, namespace, rules)
	}
	_, bindErr := bindings.Create(ctx, &rbacv1.RoleBinding{
		ObjectMeta: meta,
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: user},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, APIGroup: rbacv1.GroupName, Name: user}},
	}, metav1.CreateOptions{})
	if err := errors.Join(err, bindErr); err != nil {
		return err
	}
	return c.waitGranted(ctx, user, namespace, rules)
}

// waitGranted waits until every rule applies. The authorizer learns of Roles asynchronously.
func (c *Cluster) waitGranted(ctx context.Context, user, namespace string, rules []rbacv1.PolicyRule) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for _, attrs := range accessChecks(rules) {
		attrs.Namespace = namespace
		err := c.api.WaitUntil(ctx, startTimeout, func(ctx context.Context) error {
			review, err := c.Admin.AuthorizationV1().SubjectAccessReviews().Create(ctx,
				&authorizationv1.SubjectAccessReview{
					Spec: authorizationv1.SubjectAccessReviewSpec{User: user, ResourceAttributes: &attrs},
				}, metav1.CreateOptions{})
			if err == nil && !review.Status.Allowed {
				err = fmt.Errorf("%s may not %s %s in %q yet", user, attrs.Verb, attrs.Resource, namespace)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// accessChecks expands rules into individual permissions.
func accessChecks(rules []rbacv1.PolicyRule) (all []authorizationv1.ResourceAttributes) {
	for _, rule := range rules {
		for _, group := range rule.APIGroups {
			for _, resource := range rule.Resources {
				for _, verb := range rule.Verbs {
					names := rule.ResourceNames
					if len(names) == 0 {
						names = []string{""}
					}
					for _, name := range names {
						all = append(all, authorizationv1.ResourceAttributes{
							Group: group, Resource: resource, Verb: verb, Name: name,
						})
					}
				}
			}
		}
	}
	return all
}

// GrantEverywhere gives the user cluster-wide permissions.
func (c *Cluster) GrantEverywhere(ctx context.Context, user string, rules []rbacv1.PolicyRule) error {
	meta := metav1.ObjectMeta{Name: user}
	_, roleErr := c.Admin.RbacV1().ClusterRoles().Create(ctx,
		&rbacv1.ClusterRole{ObjectMeta: meta, Rules: rules}, metav1.CreateOptions{})
	_, bindErr := c.Admin.RbacV1().ClusterRoleBindings().Create(ctx, &rbacv1.ClusterRoleBinding{
		ObjectMeta: meta,
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: user},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, APIGroup: rbacv1.GroupName, Name: user}},
	}, metav1.CreateOptions{})
	if err := errors.Join(roleErr, bindErr); err != nil {
		return err
	}
	return c.waitGranted(ctx, user, "", rules)
}
